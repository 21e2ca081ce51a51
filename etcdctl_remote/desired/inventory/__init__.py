"""The inventory file: reading, checking, creating and editing it."""
