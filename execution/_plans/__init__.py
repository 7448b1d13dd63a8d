"""Runs plans: several calls under one approval. `core._plans` has the decisions. The journal calls a plan a group."""
