"""Plans of stages and steps, the quorum gate, the executor that runs them, and the journal."""
