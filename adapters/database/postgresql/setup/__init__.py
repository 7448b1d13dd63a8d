"""Prepares and checks a PostgreSQL database: logins, grants, row security and replication."""
