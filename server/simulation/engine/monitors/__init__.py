"""Invariants that are checked while a schedule runs."""
