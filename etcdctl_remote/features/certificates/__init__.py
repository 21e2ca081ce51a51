"""Creating, issuing, rotating, revoking and backing up certificates and CAs."""
