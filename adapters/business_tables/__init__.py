"""Adapters for business tables in the user's own SQL database."""
