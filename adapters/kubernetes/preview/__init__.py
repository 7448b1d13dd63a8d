"""Describes a drafted write for the approver: what changes, what depends on it and what is dangerous."""
