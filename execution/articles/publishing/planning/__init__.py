"""Turns a proposed article, an edit or its undo into frozen parameters, without any I/O."""
