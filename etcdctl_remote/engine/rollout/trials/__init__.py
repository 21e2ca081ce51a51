"""Tests on the running hosts that a change will work, before any member depends on it."""
