"""Prepares and checks a MySQL or MariaDB database, without the SUPER right."""
