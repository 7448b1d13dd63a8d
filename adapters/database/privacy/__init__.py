"""Keeps left-out columns from agents, and gives masked columns their pseudonyms."""
