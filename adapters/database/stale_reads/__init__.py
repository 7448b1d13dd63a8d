"""Tells Remit which values a write replaces, and what an agent's earlier queries showed of them."""
