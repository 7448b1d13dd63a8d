"""Reads what a database contains and allows: its objects, their stored code and a login's privileges."""
