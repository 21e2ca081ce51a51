"""What a member answers and logs."""
