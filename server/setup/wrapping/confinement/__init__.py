"""Keeps an agent from the home with the deny rules and the sandbox of its own client, or with a launcher."""
