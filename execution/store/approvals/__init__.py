"""Lists what waits for an operator and what was approved, and counts the use of approval rules."""
