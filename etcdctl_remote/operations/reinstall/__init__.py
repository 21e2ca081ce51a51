"""`deploy --replace`: put our installation in the place of one that was never used."""
