"""Simulated worlds in which the real database connector meets restores, retries and another writer."""
