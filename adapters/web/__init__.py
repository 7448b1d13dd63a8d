"""Reads public pages, downloads pictures, purges caches and pings monitors."""
