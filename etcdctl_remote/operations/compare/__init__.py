"""Do the members hold the same data? A member whose data has diverged looks healthy."""
