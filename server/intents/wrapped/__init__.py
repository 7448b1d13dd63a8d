"""Wrapped servers: one file of tools, compiled to a declared intent for each write and an operation for each read."""
