"""How the journal represents the tools of a wrapped server, and the names of Remit's own reads.

Each write tool is an intent named `propose_SERVER.TOOL`, with the definition `SERVER.TOOL`. Tokens name the server.
"""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from execution.core.command import Command, SagaState


TOOL_ERROR: Final = "TOOL_ERROR"
"""Shown for a call that returned an error. It may have had an effect, so the registry stores it as SUCCESS.

It is also the ID in that call's receipt, which remains when the result is erased.
"""
ELICITATION: Final = "elicitation"
REFUSED_REQUESTS: Final = {
    ELICITATION: "The server tried to ask you a question (MCP elicitation), which Remit refused.",
    "sampling": "The server tried to use the client's model (MCP sampling), which Remit refused.",
}
"""What Remit says about a server's request, by the MCP capability. A tool's output names that under `refused`."""
SETS_STATE: Final = "sets_state"
"""In the frozen plan of a connector's call, whether making it twice has the same result as making it once."""
TABLE_LOOKUP: Final = "find-tables"
PAST_CHANGES: Final = "past-changes"
PLAN_DRY_RUN: Final = "preview-plan"
"""The read that previews a plan's calls on one connector. No tool of a connector has a hyphen."""
BASE_PREFIX: Final = "read-"
"""A read's result whose `base_version` member has this prefix can be named as the base of a proposal."""
GET_POST: Final = "get_post"
LIST: Final = "list"
"""The reads of a site. The gateway needs their names without loading the code that runs them."""


def required_token_action(intent: str) -> str:
    """Return the action that a token needs for an intent."""
    return intent.partition(".")[0]


def wrapped_tool_name(command_type: str) -> str:
    """Return the tool that a root command calls, or an empty string."""
    return command_type.partition(".")[2].lower()


def intent_name(root: Command) -> str:
    """Return the name by which operators and approval rules know a command's intent: `NAME` or `SERVER.TOOL`."""
    return root.command_type.lower() if wrapped_tool_name(root.command_type) else root.object_kind


def has_tool_error(saga: SagaState) -> bool:
    """Whether the command called a wrapped tool, and that tool returned an error."""
    return bool(wrapped_tool_name(saga.root.command_type)) and any(
        row.external_resource_id == TOOL_ERROR for row in saga.members
    )


def dry_run_name(write: str) -> str:
    """Return the name of the read that previews a connector's write. No tool of a connector has a hyphen."""
    return f"{write}-preview"
