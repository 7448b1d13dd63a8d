"""The implementation of the public `remit` API: intents written in Python, compiled to saga definitions."""
