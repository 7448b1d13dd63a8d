"""Finds past jobs and the objects that they changed."""
