"""What Remit knows about common MCP servers, and how it applies that to a wrapped one."""
