"""The interfaces for agents and operators: MCP server, command line and console."""
