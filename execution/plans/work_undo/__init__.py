"""Prepares the undo of an agent's work: what can be put back, and what has to stay."""
