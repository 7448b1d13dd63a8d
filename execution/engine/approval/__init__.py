"""Obtains a command's approval from a person or a rule, and checks that it still holds."""
