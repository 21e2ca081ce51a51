"""Change the member list: `add-node`, `promote`, `remove-node`, `replace-node` and `readdress`.

Start with `add.py`. `members` and `move-leader` are here too.
`hosts/` has what differs between our hosts and those of an attached cluster.
`engine/rollout/checks/` refuses a new host that is unfit, or has old data.
"""
