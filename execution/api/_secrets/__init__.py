"""Recognizes secrets by their name, their format and their randomness."""
