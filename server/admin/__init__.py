"""Operator use cases shared by the command line and the console."""
