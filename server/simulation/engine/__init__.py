"""Deterministic simulation: runs the real engine on virtual time against fake systems and checks invariants."""
