"""Chat services whose webhooks need more than a body format."""
