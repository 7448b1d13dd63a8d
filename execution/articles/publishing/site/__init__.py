"""Reads the site: which post a publication writes to, who can see it and what readers get."""
