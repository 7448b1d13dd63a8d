"""Reads the objects that a declared call changes, and lists the changes."""
