"""The HTTP client that all HTTP adapters share."""
