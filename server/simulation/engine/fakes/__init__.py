"""In-memory models of the external systems and of the network that reaches them."""
