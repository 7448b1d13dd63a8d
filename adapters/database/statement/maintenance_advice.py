"""Leads from a refused statement to the maintenance tool for its job, or to the command that turns that tool on."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Final

from adapters.database.settings import Settings
from adapters.database.statement.text import Fragment
from remit import Call, Rejected

GIVE_SQL_TO_PERSON: Final = "Give the SQL to a person who can run it."
"""A status recognizes these words, and does not tell the agent to correct its call."""
_OPTIONS: Final = {"maintenance": "--maintenance", "maintainer": "--maintainer LOGIN"}
_Function = Callable[[Call[Any, Any]], Awaitable[Any]]


@dataclass(frozen=True)
class Job:
    """What one tool of a connector does. `tool` has a place for the name of its system."""

    purpose: str
    connector: str
    tool: str

    @property
    def opening(self) -> str:
        """What a refusal says where the settings are not at hand. `naming_maintenance_tools` completes it."""
        return f"Remit has a tool that {self.purpose}. {GIVE_SQL_TO_PERSON}"

    def advice(self, settings: Settings) -> str:
        """Name the tool if it is on, and otherwise the command that turns it on."""
        if system := settings.companion(self.connector):
            return (
                f"Use {self.tool.format(system)}, which {self.purpose}. "
                f"If you do not have that tool, ask the user for access to the system {system}."
            )
        command = settings.with_system_name(f"{settings.setup_command} {_OPTIONS[self.connector]}")
        return f"Remit has a tool that {self.purpose}, which the database's owner can turn on with `{command}`."


ACTIVITY: Final = Job("shows sessions, locks, slow statements and sequences", "maintenance", "query_{}_activity")
_END: Final = Job("ends a transaction", "maintenance", "propose_{}_end_transaction")
_SEQUENCE: Final = Job("moves a sequence past the stored IDs", "maintenance", "propose_{}_move_sequences")
_ANALYZE: Final = Job("runs ANALYZE", "maintenance", "propose_{}_analyze")
_VACUUM: Final = Job("runs a plain VACUUM", "maintainer", "propose_{}_vacuum")
_INDEX: Final = Job("creates an index without blocking writes", "maintainer", "propose_{}_create_index")
_BY_FUNCTION: Final = {"pg_terminate_backend": _END, "pg_cancel_backend": _END, "setval": _SEQUENCE}
_BY_FIRST_WORD: Final = {"analyze": _ANALYZE, "analyse": _ANALYZE, "vacuum": _VACUUM}


def advice_on_statement(text: Fragment) -> str:
    """Return an empty string unless a tool does the statement's job."""
    job = _BY_FIRST_WORD.get(text.at(0))
    if (text.at(0), text.at(1)) == ("create", "index"):
        job = _INDEX
    elif text.at(0) == "alter" and "restart" in text.words:
        job = _SEQUENCE
    return job.opening if job and text.kind == "postgresql" else ""


def advice_on_function(function: str) -> str:
    """Return an empty string unless a tool does the function's job."""
    job = _BY_FUNCTION.get(function.removeprefix("pg_catalog."))
    return job.opening if job else ""


def naming_maintenance_tools(function: _Function) -> _Function:
    """Wrap a read or a preview, so that its refusals say what this database offers."""

    async def run(call: Call[Any, Any]) -> Any:
        try:
            return await function(call)
        except Rejected as error:
            for job in (_END, _SEQUENCE, _ANALYZE, _VACUUM, _INDEX):
                if job.opening in error.message:
                    error.message = error.message.replace(job.opening, _completed(job, call.client.settings))
            raise

    return run


def _completed(job: Job, settings: Settings) -> str:
    if settings.kind != "postgresql" or settings.read_only:
        return GIVE_SQL_TO_PERSON
    if settings.companion(job.connector):
        return job.advice(settings)
    return f"{job.advice(settings)} {GIVE_SQL_TO_PERSON}"
