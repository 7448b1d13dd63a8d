"""Turns the result of a system's check into a report with a cause and a fix."""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from _remit.error_codes import ErrorCode
from execution.core.decisions.outage import CREDENTIALS_REJECTED, LOGIN_REFUSED, SYSTEM_CHANGED, is_outage
from execution.store.fleet.conditions import CONTACT, ConditionReport
from execution.text.plurals import list_first
from execution.views.causes import explain_transport_error
from execution.views.waits.conditions import Condition
from server.runtime.installation import Installation

WORDPRESS: Final = "wordpress"
SECRET_UNREADABLE: Final = ErrorCode.SECRET_UNREADABLE
TOOLS_NAMED_MAX: Final = 8
_RESTART: Final = "then restart Remit."
_OUTPUT: Final = "The worker's log, which `remit up` prints, has"
_SERVER_FAILURES: Final = {
    "connect_server_exited": (
        "Its program exits at once.",
        f"{_OUTPUT} its last output. Correct the cause, or `command` in {{file}}, {_RESTART}",
    ),
    "connect_program_missing": (
        "Its program is missing or not executable.",
        f"Install it, or correct `command` in {{file}}, {_RESTART}",
    ),
    "connect_folder_missing": (
        "The folder in which it runs is missing or cannot be entered.",
        f"Create the folder, or correct `directory` in {{file}}, {_RESTART}",
    ),
    "sign_in_not_configured": ("Its sign-in is missing or has ended.", "Run `remit sign-in NAME`."),
    "scope_not_configured": ("It asks for more OAuth scopes.", "Run `remit sign-in NAME --scope SCOPE`."),
} | dict.fromkeys(
    CREDENTIALS_REJECTED,
    ("It does not accept the credentials.", "Correct its secret under [intent.NAME] in remit.toml."),
)


class Explanation(NamedTuple):
    """Why a check failed. The fields are those of `ConditionReport`, and NAME in `fix` stands for the system."""

    code: str
    cause: str
    fix: str
    message: str = ""

    def report(self, system: str, place: str, now_ms: int) -> ConditionReport:
        """Return the report about that system."""
        return ConditionReport(
            system=system,
            place=place,
            source=CONTACT,
            code=self.code,
            cause=self.cause,
            fix=with_system_name(self.fix, system),
            message=self.message.replace("wrap NAME", f"wrap {system}"),
            since_ms=now_ms,
        )


_UNREADABLE: Final = Explanation(
    LOGIN_REFUSED, "One of its secrets cannot be read.", "Run `remit doctor` to see which."
)


def with_system_name(fix: str, system: str) -> str:
    """Fill in NAME. A connector does not know what its system is called."""
    return re.sub(r"\bNAME\b", lambda _: system, fix)


def explain_connector(code: str, *, cause: str, fix: str, message: str) -> Explanation:
    """Complete what a connector's check has raised. A rejection means that the system is no longer as it was set up."""
    if code == SECRET_UNREADABLE:
        return _UNREADABLE
    if is_outage(code):
        return Explanation(code, cause, fix, "" if message == cause else message)
    fix = "Correct that, or the settings under [intent.NAME] in remit.toml. `remit doctor` checks it again."
    return Explanation(SYSTEM_CHANGED, f"It failed its check with {code}.", fix, message)


def explain_server(at: Installation, name: str, code: str) -> Explanation:
    """Explain a wrapped server's failure. Nothing that it printed is used, because that may contain secrets."""
    if code == SECRET_UNREADABLE:
        return _UNREADABLE
    if code not in _SERVER_FAILURES:
        cause = f"Listing its tools failed with `{code}`. {explain_transport_error(code)}".strip()
        return Explanation(code, cause, "Run `remit wrap NAME` to test it and see the details.")
    cause, fix = _SERVER_FAILURES[code]
    section = at.config.settings.intent.get(name)
    return Explanation(code, cause, fix.format(file=section.file if section else "its file"))


def explain_changed_tools(name: str, tools: Sequence[str]) -> Explanation:
    """Name the tools that a wrapped server has changed or removed."""
    listed = list_first(tools, TOOLS_NAMED_MAX)
    cause = f"It has changed or removed {listed}, so Remit may refuse those calls."
    return Explanation(SYSTEM_CHANGED, cause, f"Run `remit wrap {name}` to review the change, and then `remit up`.")


def explain_app_tools(name: str, tools: Sequence[str]) -> Explanation:
    """Name the tools that agents can call although the server keeps them for its MCP App."""
    cause = f"It keeps {list_first(tools, TOOLS_NAMED_MAX)} for its MCP App, but Remit offers that to agents."
    return Explanation(SYSTEM_CHANGED, cause, f"Run `remit wrap {name}` to turn it off, and then `remit up`.")


def explain_site(site: str, code: str) -> Explanation:
    """Explain why a read of a WordPress site failed."""
    if code in CREDENTIALS_REJECTED:
        cause = "Its application password is wrong or revoked, or its account lacks a permission."
        return Explanation(code, cause, f"Run `remit doctor` to see which. [site.{site}] names the password's file.")
    general = Condition.from_code(WORDPRESS, code, 0)
    return Explanation(code, general.cause, general.fix)
