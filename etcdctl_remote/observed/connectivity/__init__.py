"""Test connections to members and between them, and find the first thing that fails."""
