"""Functions that a declaration's expressions can call."""
