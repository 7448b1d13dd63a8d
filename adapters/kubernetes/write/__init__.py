"""Sends an approved write or its undo, finds out whether it took effect, and reports whether it works."""
