"""Whether the calls of a finished plan were verified, and whether their effects still stand."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from execution.admission.history import load_object_state
from execution.catalog import Catalog
from execution.core.command import SagaState
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.same_object import overwritten_among
from execution.store.objects.targets import replaced_by
from execution.store.objects.undone import later_successes
from execution.views.results.read_back import changed_nothing
from execution.views.results.verification import Verification, verification_of
from execution.views.summary import summarize_saga


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupEffects:
    """What has become of a plan's calls, which are given by position.

    unverified: the calls that are not verified, by the reason.
    changed: the calls whose values a later command may have changed.
    idle: the calls after which nothing had changed.
    live: every call was read back, is public if it can be, and has been changed only by the plan's own later calls.
    """

    unverified: Mapping[Verification, Sequence[int]]
    changed: tuple[int, ...]
    idle: tuple[int, ...]
    live: bool
    verified_at_ms: int | None


def group_effects(conn: Connection, catalog: Catalog, calls: Mapping[int, SagaState]) -> GroupEffects:
    """Judge the successful calls of one plan, given by position."""
    own = {saga.root.command_id for saga in calls.values()}
    overwritten = overwritten_among(conn, [saga.root for saga in calls.values()])
    unverified: dict[Verification, list[int]] = {}
    changed = []
    times = []
    are_public = True
    for position, saga in calls.items():
        root = saga.root
        summary = summarize_saga(saga, catalog.find_or_newest(root.command_type, root.definition_version), None)
        are_public = are_public and summary.live
        verification = verification_of(saga, summary)
        if verification is not Verification.VERIFIED:
            unverified.setdefault(verification, []).append(position)
        if summary.pivot:
            times.append(summary.pivot.verified_at_ms or 0)
        standing = load_object_state(conn, root.tenant, root.workflow_id)
        newest = replaced_by(conn, saga) or (standing.root_id if standing else root.command_id)
        is_followed = newest not in own or root.command_id in overwritten
        if is_followed and not _has_only_independent_successors(conn, catalog, saga, own):
            changed.append(position)
    are_stored = unverified.keys().isdisjoint(
        {Verification.UNCHECKED, Verification.LOST, Verification.STORED_DIFFERENTLY}
    )
    live = bool(calls) and are_public and are_stored and not changed
    return GroupEffects(
        unverified=unverified,
        changed=tuple(changed),
        idle=tuple(position for position, saga in calls.items() if changed_nothing(saga)),
        live=live,
        verified_at_ms=min(times) if live else None,
    )


def _has_only_independent_successors(conn: Connection, catalog: Catalog, saga: SagaState, own: Collection[str]) -> bool:
    """Whether later commands are known, and all those outside the plan wrote other parts of the object."""
    later_ids = (each.command_id for each in later_successes(conn, saga.root) if each.command_id not in own)
    is_known = False
    for later_id in later_ids:
        if not catalog.is_independent(saga, registry.load_saga(conn, later_id)):
            return False
        is_known = True
    return is_known
