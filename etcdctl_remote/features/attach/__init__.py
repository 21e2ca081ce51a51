"""Work on a cluster that another tool keeps running.

Start with `attach.py`, which writes its inventory. `installation/` is how all other tasks see and restart its members.
The core recognises the platforms (`engine/installation/discovery/`), and starts their members (`plan/steps/`).
"""
