"""Shares a worker and the permits of each system between agents, and between kinds of work."""
