"""A cluster's life cycle: `init`, `plan`, `deploy`, `start`, `stop`, `restart` and `destroy`.

Start with `deploy.py`. `engine/rollout/` plans the changes, and `plan/steps/` has the installation and the trial start.
"""
