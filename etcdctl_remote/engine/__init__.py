"""What all procedures share: the session, the two installations, rollouts, and the one way to run a plan."""
