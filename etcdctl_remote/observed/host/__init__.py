"""What a host shows: its files, disks and unit, and what else happens there."""
