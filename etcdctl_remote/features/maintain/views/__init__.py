"""What `maintain` shows."""
