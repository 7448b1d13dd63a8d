"""Reads a write's objects before and after it, to guard the write and to recover its outcome."""
