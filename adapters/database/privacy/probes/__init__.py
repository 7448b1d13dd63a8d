"""Keeps a statement from probing a masked secret: from cutting it, encoding it, or testing a guess with a pattern.

`uses` takes each use of a column for a probe unless it is shown to be plain, and `search` reads the rows that it can
reach. A read then gets `shadows` of its tables. A write, or a read that cannot have one, is refused.
"""
