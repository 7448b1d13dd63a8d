"""Runs Remit's processes, under `remit up` or as an isolated service."""
