"""Tells an agent what its own edits changed, so that it can explain or undo them in a later conversation."""

from typing import Any, Final

from capabilities.details import GrantAction
from capabilities.reads import read_resource
from capabilities.token import Capability
from execution.articles.ports.site_parts import part_kind
from execution.core.command import Command, parse_params
from execution.ports.reads import DEFAULT_SCOPE, PARTS_SCOPE, UNPUBLISHED_SCOPE
from execution.store.commands import artifacts
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.store.objects.undone import undone_by
from server.gateway.gateway import may_see_command
from server.gateway.results import format_time

EDITS_SHOWN_MAX: Final = 3


def earlier_edits(conn: Connection, workflow: str, capability: Capability) -> list[dict[str, Any]]:
    """Describe the agent's latest applied edits of one article, newest first."""
    applied = object_history.newest_successes(conn, capability.claims.tenant, workflow, EDITS_SHOWN_MAX)
    return [found for root in applied if (found := describe_edit(conn, root, capability))]


def describe_edit(conn: Connection, root: Command, capability: Capability) -> dict[str, Any] | None:
    """The old text is the site's, so the token must still allow reading it. Returns None for any other command."""
    frozen, claims = parse_params(root.params)["plan"], capability.claims
    if not frozen.get("edit") or root.principal != claims.sub or not may_see_command(capability, root):
        return None
    from execution.articles.publishing.params import PublishParams
    from execution.articles.publishing.planning.edit_summary import changed_passages, changed_values, read_of

    stored = (artifacts.get(conn, each) for each in (frozen["edit"]["read_sha256"], frozen["content_sha256"]))
    read, content = (None if each is None else each.content for each in stored)
    if read is None or content is None:
        return None
    params, base = PublishParams.of(frozen), read_of(read)
    # An undo can restore the text of a hidden post.
    is_public = base.status == params.status == "publish" and not base.protected
    scope = PARTS_SCOPE if part_kind(base.post_id) else DEFAULT_SCOPE if is_public else UNPUBLISHED_SCOPE
    if read_resource(GrantAction.PUBLISH, root.site, scope) not in claims.reads:
        return None
    described = {
        "command_id": root.command_id,
        "at": format_time(root.completed_at_ms or root.created_at_ms),
        "content": changed_passages(base.content, content.decode()),
        "fields": changed_values(params, base),
        "together_with_others_in": root.plan_id,
        "undoes": params.undoes,
        "undone_by": undone_by(conn, root),
    }
    return {name: value for name, value in described.items() if value}
