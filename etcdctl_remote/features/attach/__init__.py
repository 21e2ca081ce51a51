"""Work on a cluster that another tool keeps running.

Start with `attach.py`, which writes its inventory. `installation/` is how all other tasks see and restart its members.
It picks the member and its endpoint. The core reads the platforms (`engine/installation/discovery/`),
and starts their members (`plan/steps/`).
"""
