"""Titles for commands whose own arguments may be only IDs, such as the step that publishes a saved draft."""

from execution.core.calls.attachments import full_receipt
from execution.core.command import SagaState, parse_receipt
from execution.core.follow_up import step_link_of
from execution.core.root_kinds import Role
from execution.core.states import CommandKind
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.text.phrases import added_step_label
from execution.text.titles import shorten_title
from execution.views.titles import command_title, quoted_title


def added_step_title(conn: Connection, saga: SagaState) -> str:
    """Name an added step after its article. Any other command, and a step of an archived article, keeps its title."""
    link = step_link_of(saga.root)
    if link is None or registry.find(conn, link.command_id) is None:
        return command_title(saga)
    article = registry.load_saga(conn, link.command_id)
    return f"{command_title(article)}: step {added_step_label(link.name)}"


def reviewed_title(conn: Connection, saga: SagaState) -> str:
    """Name the subject of a review. If a check has read the title of the object, that comes first."""
    if saga.root.role is Role.ADDED_STEP:
        return added_step_title(conn, saga)
    title = command_title(saga)
    for row in saga.members:
        if row.kind is not CommandKind.GATE or not row.receipt:
            continue
        read = full_receipt(saga, parse_receipt(row.receipt)).data.get("title")
        if isinstance(read, str) and shorten_title(read) not in title:
            return f"{quoted_title(shorten_title(read))}: {title}"
    return title
