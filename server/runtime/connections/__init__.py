"""Connects a process to its home's journal, the database's clock and the command bus."""
