"""A member's data: where it is, how large it is, and its keys."""
