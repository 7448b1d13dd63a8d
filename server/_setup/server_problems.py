"""Explains the failed checks of wrapped servers. The texts are Remit's own, never a server's output."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from execution.core._decisions.outage import CREDENTIALS_REJECTED
from execution.store._fleet import server_checks
from execution.store._fleet.server_checks import ServerCheck
from execution.store.connection import Connection
from execution.views.causes import explain_transport_error
from server.installation import Installation
from server.jobs._server_checks import checked_places

TOOLS_NAMED_MAX: Final = 8
_RESTART: Final = "then restart `remit up`."
_OUTPUT: Final = "The worker's log, which `remit up` prints, has"
_EXPLANATIONS: Final = {
    "connect_server_exited": (
        "does not start",
        "Its program exits at once.",
        f"{_OUTPUT} its last output. Correct the cause, or `command` in {{file}}, {_RESTART}",
    ),
    "connect_program_missing": (
        "does not start",
        "Its program is missing or not executable.",
        f"Install it, or correct `command` in {{file}}, {_RESTART}",
    ),
    "connect_folder_missing": (
        "does not start",
        "The folder in which it runs does not exist.",
        f"Create the folder, or correct `directory` in {{file}}, {_RESTART}",
    ),
    "sign_in_not_configured": (
        "needs a sign-in",
        "Its sign-in is missing or has ended.",
        "Run `remit sign-in {name}`.",
    ),
    "scope_not_configured": (
        "needs a sign-in",
        "It asks for more OAuth scopes.",
        "Run `remit sign-in {name} --scope SCOPE`.",
    ),
    "secret_unreadable": ("cannot be used", "One of its secrets cannot be read.", "Run `remit doctor` to see which."),
} | dict.fromkeys(
    CREDENTIALS_REJECTED,
    ("rejects Remit", "It does not accept the credentials.", "Correct its secret under [intent.{name}] in remit.toml."),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerProblem:
    """`condition` follows the server's name, as in "notes does not start"."""

    check: ServerCheck
    condition: str
    cause: str
    fix: str

    @property
    def headline(self) -> str:
        """The server and its condition."""
        place = "" if self.check.place == "default" else f" ({self.check.place})"
        return f"Server {self.check.server}{place} {self.condition}."


def current_checks(at: Installation, conn: Connection) -> list[ServerCheck]:
    """Return the latest checks of the servers that are still configured."""
    places = checked_places(at)
    return [each for each in server_checks.load(conn) if (each.server, each.place) in places] if places else []


def server_problems(at: Installation, conn: Connection) -> list[ServerProblem]:
    """Return the servers that were broken or changed at their latest check."""
    failed = sorted((each for each in current_checks(at, conn) if each.code), key=lambda it: (it.server, it.place))
    return [_explain(at, check) for check in failed]


def _explain(at: Installation, check: ServerCheck) -> ServerProblem:
    name = check.server
    if check.tools:
        unnamed = len(check.tools) - TOOLS_NAMED_MAX
        tools = ", ".join(check.tools[:TOOLS_NAMED_MAX]) + (f" and {unnamed} more" if unnamed > 0 else "")
        cause = f"It has changed or removed {tools}, so Remit may refuse those calls."
        fix = f"Run `remit wrap {name}` to review the change, and then `remit up`."
        return ServerProblem(check=check, condition="has changed", cause=cause, fix=fix)
    if check.code not in _EXPLANATIONS and (target := at.catalog.servers[name].targets.get(check.place)):
        cause = f"The check of {target} failed with `{check.code}`."
        return ServerProblem(
            check=check, condition="is unavailable", cause=cause, fix="Run `remit doctor` for details."
        )
    if check.code not in _EXPLANATIONS:
        cause = f"Listing its tools failed with `{check.code}`. {explain_transport_error(check.code)}".strip()
        fix = f"Run `remit wrap {name}` to test it and see the details."
        return ServerProblem(check=check, condition="is unavailable", cause=cause, fix=fix)
    condition, cause, fix = _EXPLANATIONS[check.code]
    section = at.config.settings.intent.get(name)
    file = section.file if section else "its file"
    return ServerProblem(check=check, condition=condition, cause=cause, fix=fix.format(name=name, file=file))
