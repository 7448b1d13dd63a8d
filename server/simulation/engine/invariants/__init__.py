"""The safety and liveness checks applied to every simulated schedule."""
