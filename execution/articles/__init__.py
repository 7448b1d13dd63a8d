"""Publishing, editing and withdrawing articles, with their ports, text and status."""
