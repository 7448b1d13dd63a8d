"""Prepares a database for Remit, checks it for `remit doctor`, and removes what it added."""
