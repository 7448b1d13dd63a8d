"""Remit: an MCP server that lets agents propose changes to production systems."""
