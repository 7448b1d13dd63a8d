"""Executes accepted intents: journal, orchestrator and reconciliation."""
