"""Evaluations of what agents are told, compared with the real state of the external systems."""
