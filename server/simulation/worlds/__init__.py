"""The simulated worlds that need the server's intents and connectors. `server.simulation.engine` runs them."""
