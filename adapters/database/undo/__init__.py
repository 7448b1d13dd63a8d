"""Saves the rows of a write, and restores them unless someone has changed them since."""
