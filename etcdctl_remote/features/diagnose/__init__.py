"""Why a cluster is slow, or lost its leader. `rules.py` has the causes."""
