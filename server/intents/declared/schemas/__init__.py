"""Validates values against a tool's JSON Schema, and compares two versions of a schema."""
