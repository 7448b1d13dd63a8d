"""The commands that put a system behind Remit or take it out, and those for the authors of intents."""
