"""What an agent has changed, stopping it, and undoing its work with one approval."""
