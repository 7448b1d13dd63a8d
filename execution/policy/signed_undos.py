"""Gives the undo that a person asks for that person's authority, so that revoking the agent does not stop it.

The person signs an act that lists the commands to undo. The undo, or the plan of undos, takes its ID from that act, so
the signature fits no other command. Anyone who can write to the database can name a person as the requester, so a
worker verifies the signature and the signer's roles before each fence. An undo without a valid one has only the
authority of the agent whose change it reverses.

The signature replaces nothing else. The undo still needs its approval, and a freeze or a revoked tenant holds it.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from execution.core.calls.undo import HIDES_POST, undoes
from execution.core.command import Command, parse_params
from execution.core.follow_up import step_link_of
from execution.core.person import requester_of
from execution.core.plans.groups import link_of, progress_of
from execution.core.root_kinds import Kind
from execution.policy.people import Approvers
from execution.policy.permissions import Action, refusal
from execution.policy.signed_acts import act_refusal
from execution.store.commands import acts, registry
from execution.store.commands.acts import OperatorAct
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound

UNDO: Final = "undo"
"""The verb of the act. Its field `commands` has the IDs of the commands to undo, which for a plan are its calls."""
_AGENTS_ACCESS: Final = ("revoked:agent:", "revoked:decision:")
"""A person's undo has a token and a client of its own, so only these revocations of the agent's reach it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SignedUndo:
    """What the journal offers as proof that a person asked for `undo`. A plan has no `original`, and writes nothing."""

    act: OperatorAct
    undo: Command
    original: Command | None

    def is_valid(self, operators: Approvers) -> bool:
        """Whether the signature verifies, and its signer may still ask for this undo."""
        if act_refusal(self.act, operators) is not None:
            return False
        if self.original is None:
            return True
        if _takes_post_down(self.undo) and "withdraw" not in operators[self.act.by].may:
            return False
        return refusal(operators, self.act.by, Action.UNDO, self.original) is None


def requested_command_id(act_id: str) -> str:
    """Return the ID of the undo, or of the plan of undos, that the act asks for."""
    return "cmd_" + act_id.removeprefix("act_")


def find_signed_undo(conn: Connection, root: Command) -> SignedUndo | None:
    """Return the request behind an undo, a plan of undos, or a step that follows an undo. It is not verified yet."""
    if not requester_of(root):
        return None
    step_link = step_link_of(root)
    undo = registry.find(conn, step_link.command_id) if step_link else root
    if undo is None:
        return None
    try:
        return _find_request_for(conn, undo)
    except CommandNotFound, LookupError, TypeError, ValueError:  # only in an altered journal
        return None


def _find_request_for(conn: Connection, undo: Command) -> SignedUndo | None:
    requested = undo
    link = link_of(undo)
    if link is not None:
        plan = registry.load_saga(conn, link.group_id)
        if plan.kind is not Kind.PLAN or undo.command_id not in progress_of(plan).calls:
            return None
        requested = plan.root

    act = acts.find(conn, "act_" + requested.command_id.removeprefix("cmd_"))
    if act is None or act.verb != UNDO:
        return None
    # These fields decide who may not approve the undo and whose limits apply, so they must name the signer.
    if {requested.capability_id, undo.capability_id} != {act.by}:
        return None
    if undo.saga_kind is Kind.PLAN:
        return SignedUndo(act=act, undo=undo, original=None)

    original_id = undoes(undo)
    if original_id is None or original_id not in parse_params(act.what)["commands"]:
        return None
    original = registry.find(conn, original_id)
    if original is None or not _is_inverse(undo, original):
        return None
    return SignedUndo(act=act, undo=undo, original=original)


def _is_inverse(undo: Command, original: Command) -> bool:
    """Whether the command is of the kind that reverses the original, and not another write that claims to."""
    if original.saga_kind.writes_article:
        return undo.workflow_id == original.workflow_id
    return undo.command_type == f"{original.command_type}.UNDO"


def _takes_post_down(undo: Command) -> bool:
    if not undo.saga_kind.writes_article:
        return False
    return undo.saga_kind is Kind.WITHDRAWAL or HIDES_POST in parse_params(undo.params)["arguments"]


def without_agents_access(scopes: Iterable[str]) -> tuple[str, ...]:
    """Return those of the restriction scopes that also stop a person's undo."""
    return tuple(scope for scope in scopes if not scope.startswith(_AGENTS_ACCESS))
