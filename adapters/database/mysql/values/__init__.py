"""Reads, sends and compares the values of MySQL's types without loss."""
