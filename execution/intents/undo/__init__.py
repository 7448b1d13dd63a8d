"""Compiles, proposes and guards the undo of a command."""
