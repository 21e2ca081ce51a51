"""A cluster's life cycle: `init`, `plan`, `deploy`, `start`, `stop`, `restart` and `destroy`.

Start with `deploy.py`. Much is shared with other features: `engine/connect/` refuses a host with another etcd or cluster,
`engine/rollout/` plans, refuses and uninstalls, and `plan/steps/` has the installation and the trial start.
"""
