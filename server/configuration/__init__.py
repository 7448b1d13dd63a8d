"""Loads and validates `remit.toml`."""
