"""Operator actions on the journal: approve, cancel, rule, erase and archive."""
