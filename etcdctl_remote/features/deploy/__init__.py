"""A cluster's life cycle: `init`, `plan`, `deploy`, `start`, `stop`, `restart` and `destroy`.

Start with `deploy.py`. What a rollout shares with other features is in `engine/rollout/`.
"""
