"""Groups the options in `remit wrap --help` by the kind of system to which they apply."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from typer.core import TyperCommand

if TYPE_CHECKING:
    from server.cli._typer_internals import Context, HelpFormatter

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
    ),
    "kubernetes": ("kubeconfig", "context", "namespace", "cluster_wide"),
}
_ARGUMENTS: Final = "Arguments"
_GENERAL: Final = "Options"
_SECTIONS: Final = {
    "A system that Remit ships": ("answers",),
    "An MCP server that Remit starts (-- COMMAND)": ("env", "trust_folder"),
    "A hosted MCP server or an HTTP API": ("url", "bearer_env", "header_env", "query_env"),
    "Only a hosted MCP server": (
        "sign_in",
        "client_id",
        "client_secret_env",
        "scope",
        "issuer",
        "redirect_url",
    ),
    "Only an HTTP API": ("openapi", "operation", "basic_env", "unchecked_body"),
    "The tools of an MCP server or an HTTP API": ("read", "ask", "off", "undo", "pair", "profile"),
    "The servers of an MCP client": ("origin", "allow_in_client"),
    "A database": ("database", *CONNECTOR_OPTIONS["database"]),
    "A Kubernetes cluster": ("kubernetes", *CONNECTOR_OPTIONS["kubernetes"]),
}


class WrapCommand(TyperCommand):
    """An option that no section names applies to every kind of system."""

    def format_options(self, ctx: Context, formatter: HelpFormatter) -> None:
        headings = {name: heading for heading, names in _SECTIONS.items() for name in names}
        rows: dict[str, list[tuple[str, str]]] = {heading: [] for heading in (_ARGUMENTS, _GENERAL, *_SECTIONS)}
        for parameter in self.get_params(ctx):
            default = _ARGUMENTS if parameter.param_type_name == "argument" else _GENERAL
            if record := parameter.get_help_record(ctx):
                rows[headings.get(parameter.name or "", default)].append(record)
        for heading, records in rows.items():
            with formatter.section(heading):
                formatter.write_dl(records)
