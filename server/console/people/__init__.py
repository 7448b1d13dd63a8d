"""The People pages, on which administrators invite, limit, end and remove people and bots."""
