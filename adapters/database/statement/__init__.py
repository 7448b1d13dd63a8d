"""Divides an agent's SQL into tokens and clauses, without a connection."""
