"""Lays out changes, tables, diffs and times for the templates."""
