"""The demo, the sandbox's fake servers, and the simulations that test the engine."""
