"""Finds commands by their names, their text and the objects that they change."""
