"""The keys in a cluster: what fills the database, and bringing some back."""
