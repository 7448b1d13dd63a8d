"""Finds conflicts with other field managers, and hands fields over between managers."""
