"""Interprets what a system has returned: paged lists, jobs and stored values."""
