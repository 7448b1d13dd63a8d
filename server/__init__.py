"""The MCP server, the command line and the console: what agents and people touch."""

import remit._moved  # noqa: F401 - installs the aliases for old import paths
