"""Clients for the systems that declared intents and wrapped servers call. Each implements `calls.Upstream`.

They take rendered values, and know nothing about TOML or templates. The MCP SDK is slow to import, so only the modules
with `mcp` in their name use it.

To add a kind, define its rendered call and implement `Upstream` for it: `prepare` must send nothing, and `send` must
never repeat a write. Add its keys to `schema.py` and `validation.py` in `server/intents/declared/`, select it in
`SystemConnection._render`, and give it a fixture in `tests/system/conformance/test_upstreams.py`.
"""
