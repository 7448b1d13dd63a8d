"""Turns proposed text and pictures into the markup that the site stores, without any I/O."""
