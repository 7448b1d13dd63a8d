"""Follows the application's migrations: judges new tables and columns as setup does, and grants the harmless ones."""
