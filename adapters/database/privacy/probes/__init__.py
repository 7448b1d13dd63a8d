"""Keeps a statement from probing a masked secret: from cutting it, encoding it, or testing a guess with a pattern.

`uses` finds what a statement does with each column, and `search` reads the rows that it can reach. A read then gets
`shadows` of its tables. A write, or a read that cannot have one, is refused.
"""
