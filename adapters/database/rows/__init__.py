"""Describes tables, and reads, compares and names their rows without loss."""
