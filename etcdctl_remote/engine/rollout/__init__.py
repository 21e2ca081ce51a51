"""What all changes of a cluster share: checks, planning, execution and verification."""
