"""The systems that `remit wrap NAME` enables: their intents, and what to ask the operator. See `systems/`."""
