"""Network and stdio endpoints: MCP, the OAuth token endpoint and health checks."""
