"""Compares the fields that a write sends with those that a read returns."""
