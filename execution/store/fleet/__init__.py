"""Stores what the workers share: their presence, pauses, outages and periodic jobs."""
