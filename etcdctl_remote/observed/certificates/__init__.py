"""The certificates that hosts store and members serve, compared with those in the store."""
