"""Builds and runs statements for both databases, converts rows to values and names the locks."""
