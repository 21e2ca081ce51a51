"""Follow connections between members from end to end, and find the first thing that fails."""
