"""Turns an agent's arguments into the exact request, and predicts its result with a dry run."""
