"""Prepares and checks a SQLite file."""
