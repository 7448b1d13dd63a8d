"""Groups the options in `remit wrap --help` by the kind of system to which they apply."""

from typing import Final

CONNECTOR_OPTIONS: Final = {
    "database": (
        "leave_out",
        "include",
        "mask",
        "only",
        "reader",
        "writer",
        "print_sql",
        "all_rows",
        "setting",
        "subscribers_have",
        "read_only",
        "read_url",
        "no_read_url",
        "all_tables",
        "follow_migrations",
        "maintenance",
        "maintainer",
    ),
    "kubernetes": ("kubeconfig", "context", "namespace", "cluster_wide"),
}


def _connector_flags(connector: str) -> str:
    return " ".join(f"--{name.replace('_', '-')}" for name in (connector, *CONNECTOR_OPTIONS[connector]))


SECTIONS: Final = {
    "A database": _connector_flags("database"),
    "The servers of an MCP client": "--from --all-projects --allow-in-client --confine",
    "An MCP server that Remit starts (-- COMMAND)": "--env --trust-folder",
    "A hosted MCP server or an HTTP API": "--url --bearer-env --header-env --query-env",
    "Only a hosted MCP server": "--sign-in --client-id --client-secret-env --scope --issuer --redirect-url",
    "Only an HTTP API": "--openapi --operation --basic-env --unchecked-body",
    "The tools of an MCP server or an HTTP API": "--read --ask --off --undo --pair --profile --replace-settings",
    "A Kubernetes cluster": _connector_flags("kubernetes"),
    "A system that Remit ships": "--set",
}
"""An option that no section names applies to every kind of system."""
