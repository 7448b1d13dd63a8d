"""The endpoints for metrics, health and traces."""
