"""Finds commands by ID or name, and reports past changes, reads and approvals."""
