"""The name of the read through which a worker previews a connector's write without a command."""

from __future__ import annotations


def dry_run_name(write: str) -> str:
    """Return the read's name. No tool can have it, because a tool's name has no hyphen."""
    return f"{write}-preview"
