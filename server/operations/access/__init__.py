"""Gives and ends agents' access with decisions, tokens, keys and freezes, and signs operators' actions."""
