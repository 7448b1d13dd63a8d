"""The simulated worlds that need the server's intents and connectors. `execution.simulation` runs them."""
