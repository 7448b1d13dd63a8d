"""Shows what a proposal would do, without storing or running it."""
