"""Declared intents: a TOML file, compiled to the public API, whose steps call HTTP APIs and MCP tools."""
