"""Compares the values that a write replaces with what its agent has read. `core.stale_reads` has the decisions."""
