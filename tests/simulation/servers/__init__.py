"""Generated MCP servers, on which the pages and statuses of paired writes must be true."""
