"""Describes the approvals and reviews that wait, for alerts and desktop notifications."""

import re
from typing import Final

from execution.core.calls.attachments import SEALED
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import parse_params
from execution.core.root_kinds import Kind
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound
from execution.views.plans.groups import load_group
from execution.views.results.change_lists import plan_sum
from execution.views.titles import command_title

_LINK: Final = re.compile(r"\S*://\S*|\bwww\.\S+|[\w.-]+\.[a-z]{2,}[/?]\S*", re.IGNORECASE)


def describe_change(conn: Connection, root_id: str) -> str:
    """Return a command's title, with a plan's sum. URLs are broken up, because mail and chat programs link them.

    An intent that its author made erasable gets no title, because a message cannot be erased. Plans and the calls of
    wrapped servers are erasable whatever they contain, so `[alerts] titles` decides about theirs.
    """
    try:
        saga = registry.load_saga(conn, root_id)
    except CommandNotFound:  # the review of an orphan has no command
        return "An object that no command accounts for"
    is_call_or_plan = saga.kind is Kind.PLAN or wrapped_tool_name(saga.root.command_type) not in ("", "undo")
    if SEALED in parse_params(saga.root.params or "{}") and not is_call_or_plan:
        return f"A change in {saga.root.object_kind}"
    title = _LINK.sub(lambda link: link[0].replace(".", "[.]").replace(":", "[:]"), command_title(saga))
    calls = load_group(conn, saga).calls if saga.kind is Kind.PLAN else ()
    return f"{title} ({plan_sum(calls)})" if calls and all(call.changes for call in calls) else title
