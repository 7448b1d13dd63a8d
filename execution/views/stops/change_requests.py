"""The status of a proposal that an approver sent back for changes."""

from dataclasses import replace
from typing import Final

from execution.admission.history import load_object_state
from execution.admission.precedence import next_version
from execution.core.command import parse_params
from execution.proposal import CommandView
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.views.presenter import Presenter

NO_REASON: Final = "No reason given"
"""What is signed when an approver leaves the reason empty."""


def with_change_request(conn: Connection, view: CommandView, presenter: Presenter, revised_by: str) -> CommandView:
    """Tell the agent how to revise, unless a later proposal exists. `revised_by` names the version argument."""
    root = presenter.saga.root
    order = root.object_version, root.created_at_ms
    if (object_history.highest_version(conn, root.tenant, root.workflow_id) or order) > order:
        return view.with_notes("It has been proposed again since.")
    version = None
    if parse_params(root.params or "{}").get("plan", {}).get("by_arguments"):
        how = "with the changed arguments"
    elif not revised_by:
        how = "with a higher version from the system that owns the record"
    else:
        version = next_version(conn, root.tenant, root.workflow_id)
        how = f"with the same {presenter.key_argument} and {revised_by}={version}"
        if presenter.revision_is_repeat and (succeeded := load_object_state(conn, root.tenant, root.workflow_id)):
            how += f' and repeat_of="{succeeded.root_id}"'
    return replace(
        view,
        next_action="fix_input",
        next_version=version,
        problems=(f"The approver requested changes: {view.approval.rejection}",),
        revision_advice=f"Make the requested changes and propose again {how}. This proposal was not applied, so "
        "include the parts of it that should stay.",
    )
