"""Decides whether a write replaces a value that has changed since its agent read it. `engine.stale_reads` runs it."""
