"""Stores commands with their events, actions and attachments. `units` writes one commit."""
