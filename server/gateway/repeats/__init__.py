"""Handles a call that the agent has made before: as a retry, or as a new request."""
