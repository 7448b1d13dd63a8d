"""The commands for agents' access: decisions, tokens, keys, revocations and freezes."""
