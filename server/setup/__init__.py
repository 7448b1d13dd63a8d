"""Creates and changes a home: installing, wrapping systems, writing intents, clients and backups."""
