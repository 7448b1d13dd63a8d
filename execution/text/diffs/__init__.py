"""Compares texts by line and by word."""
