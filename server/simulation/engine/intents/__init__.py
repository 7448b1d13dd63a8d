"""Simulation of intents that are built on the public API. A new one needs only an `IntentWorld`."""
