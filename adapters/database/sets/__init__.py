"""Reads, changes and restores many rows at once. Values are held by column, so no object is made for a row."""
