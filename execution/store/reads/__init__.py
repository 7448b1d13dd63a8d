"""Stores agents' reads, and the checks that run before and after a write."""
