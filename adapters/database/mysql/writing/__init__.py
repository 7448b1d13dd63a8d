"""Writes rows in the order that MySQL requires, and finds what assignments and triggers do to them."""
