"""Do the members hold the same data? A member whose data has diverged looks healthy.

Members are compared before one member's data is copied. A new member gets the leader's data, so one replacement can
turn a wrong value into the majority. A majority means most of all voters, not of those that answer.

Start with `compare.py`.
"""
