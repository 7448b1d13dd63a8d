"""Builds the bodies of declared requests."""
