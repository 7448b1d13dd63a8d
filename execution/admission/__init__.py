"""Admission: turns a proposal into a journaled command, or refuses it."""
