"""Connects the bundled sagas to their configuration and adapters."""
