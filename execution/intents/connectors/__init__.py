"""Describes a connector, and runs its previews, writes and undos."""
