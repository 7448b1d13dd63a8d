"""Runs plans: several calls under one approval. `core.plans` has the decisions. The journal calls a plan a group."""
