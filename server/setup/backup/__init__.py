"""Backs up, restores, exports and moves a home and its journal."""
