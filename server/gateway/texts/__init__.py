"""What a model is told: the tools' definitions, the server's instructions and how to wait."""
