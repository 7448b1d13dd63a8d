"""Shares a worker between agents, and between kinds of work."""
