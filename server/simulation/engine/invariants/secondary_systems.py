"""Checks the final state of the repository, the cache and the monitoring service."""

from execution.articles.publishing.content.pictures import NOT_UPLOADED
from execution.articles.publishing.params import ATTACH_TAGS, IMAGE, INLINE_IMAGE
from execution.articles.publishing.steps.cache_purge import PURGE
from execution.articles.publishing.steps.git_archive import ARCHIVE, REQUEST
from execution.articles.publishing.steps.monitoring import REGISTER
from execution.articles.withdrawal.steps import INDEX
from execution.core.command import Command, SagaState, parse_params
from execution.core.states import CompensationState, ReviewKind, State
from server.simulation.engine.environment import ScheduleEnvironment
from server.simulation.engine.fakes.git_cache_webhook import SecondarySystems
from server.simulation.engine.fakes.world import SimulatedWorld
from server.simulation.engine.monitors.witness import Invariant


def check_secondary_effects(at: ScheduleEnvironment, saga: SagaState) -> None:
    """Check that secondary effects exist after success and are gone after compensation.

    The cache must hold nothing from before publication.
    """
    _check_monitoring(at, saga)
    _check_tags(at, saga)
    edge, ruled = at.world.edge, at.actors.people.ruled
    if edge is None:
        return
    for row in saga.members:
        if row.state is not State.SUCCESS or row.compensates is not None or row.command_id in ruled:
            continue
        if saga.root.state is State.SUCCESS:
            at.witness.expect(
                Invariant.SUCCESS_IS_TRUE,
                _effect_exists(at.world, saga, row),
                f"{row.command_type} is SUCCESS, but its object is gone",
            )
        told = any(review.kind is ReviewKind.DRIFT for review in saga.reviews)
        if row.command_type == IMAGE and not told and at.world.is_live(at.witness.digests(saga.root.command_id)):
            shown = at.world.libraries[row.site].is_shown(_media_id(saga, row))
            at.witness.expect(
                Invariant.SUCCESS_IS_TRUE, shown, "the article is live without the image that was uploaded for it"
            )
        if row.command_type.startswith(PURGE):
            _check_cache_purged(at, saga, {a.request_digest for a in saga.attempts_of(row.command_id)})
    given_up = any(r.command_id in ruled or r.compensation_state is CompensationState.FAILED for r in saga.members)
    if saga.root.state in (State.FAILED, State.COMPENSATED) and not given_up:
        left = _remaining_effects(at, saga, edge)
        at.witness.expect(
            Invariant.UNWOUND_IS_TRUE, not left, f"{saga.root.state} {saga.root.ending}, and {left} are left"
        )


def _check_tags(at: ScheduleEnvironment, saga: SagaState) -> None:
    """An unwound saga created no tag, and a finished one left all its tags on the post."""
    row, digests = saga.find_part(ATTACH_TAGS), at.witness.digests(saga.root.command_id)
    if row is None:
        return
    if saga.root.state in (State.FAILED, State.COMPENSATED):
        created = [effect.key for effect in at.world.effects("create_tag") if effect.digest in digests]
        at.witness.expect(
            Invariant.UNWOUND_IS_TRUE, not created, f"the saga was unwound, but created the tags {created}"
        )
    elif row.state is State.SUCCESS and not saga.reviews and at.world.is_live(digests):
        post = at.world.post(next(effect.key for effect in at.world.effects("publish") if effect.digest in digests))
        tagged = post is not None and list(post.tags) == parse_params(saga.root.params)["plan"]["tags"]
        at.witness.expect(Invariant.SUCCESS_IS_TRUE, tagged, "the article is live without its approved tags")


def _check_monitoring(at: ScheduleEnvironment, saga: SagaState) -> None:
    """Check that the article has one monitoring check, written by this saga or a later one."""
    row = saga.find_part(REGISTER) or saga.find_part(INDEX)
    if row is None or row.state is not State.SUCCESS or row.command_id in at.actors.people.ruled:
        return
    assert at.world.checks is not None
    digests = at.witness.digests_of(saga, row)
    registered = at.world.effects("register")
    keys = {effect.key for effect in registered if effect.digest in digests}
    at.witness.expect(
        Invariant.SUCCESS_IS_TRUE, len(keys) == 1, f"{row.command_type} is SUCCESS, but no monitoring check exists"
    )
    for key in keys:
        last = at.witness.sender([effect for effect in registered if effect.key == key][-1].request)
        since = last is not None and last.fenced_at_ms >= (row.completed_at_ms or 0)
        true = since or (last is not None and last.command_id == row.command_id)
        at.witness.expect(
            Invariant.SUCCESS_IS_TRUE, true, f"{row.command_type} is SUCCESS, but an earlier command overwrote it"
        )
        told = any(review.kind is ReviewKind.DUPLICATE for review in saga.reviews)
        many = len(at.world.checks.with_key(key))
        at.witness.expect(Invariant.NO_DUPLICATE, told or many == 1, f"{many} monitoring checks exist for one article")


def _media_id(saga: SagaState, upload: Command) -> str:
    """Return the ID of the image that the step uploaded, or that its gate found instead."""
    reused = upload.external_resource_id == NOT_UPLOADED.resource_id
    row = saga.find_part(upload.command_type.replace("UPLOAD_", "FIND_")) if reused else upload
    return (row.external_resource_id if row else None) or ""


def _effect_exists(world: SimulatedWorld, saga: SagaState, row: Command) -> bool:
    """Whether the step's effect exists or has since been changed manually."""
    assert world.edge is not None
    name, branches = row.external_resource_id or "", world.edge.branches
    match row.command_type:
        case command_type if command_type == ARCHIVE:
            return name in branches.branch_heads
        case command_type if command_type == REQUEST:
            return name in branches.pulls.all and (
                branches.pulls.all[name].state != "closed" or world.was_edited_manually(f"pull/{name}")
            )
        case command_type if command_type.startswith((IMAGE, INLINE_IMAGE)):
            return any(_media_id(saga, row) in library.media for library in world.libraries.values())
        case _:
            return True


def _remaining_effects(at: ScheduleEnvironment, saga: SagaState, edge: SecondarySystems) -> list[str]:
    """Return the saga's effects that still exist unchanged."""
    digests = at.witness.digests(saga.root.command_id)
    made = [effect for effect in at.world.log.effects if effect.digest in digests]
    branches = [e.key for e in made if e.operation == "archive" and edge.branches.branch_heads.get(e.key) == e.now]
    pulls = [
        f"pull/{e.now}" for e in made if e.operation == "open_pull" and edge.branches.pulls.all[e.now].state == "open"
    ]
    media = [e.now for e in made if e.operation == "upload" and e.now in at.world.libraries[saga.root.site].media]
    return branches + pulls + media


def _check_cache_purged(at: ScheduleEnvironment, saga: SagaState, digests: set[str]) -> None:
    mine = at.witness.digests(saga.root.command_id)
    live_s = max((e.at_s for e in at.world.effects("publish") if e.digest in mine), default=0.0)
    purges = [effect.at_s for effect in at.world.effects("purge") if effect.digest in digests]
    told = max(purges, default=-1.0) >= live_s
    at.witness.expect(Invariant.SUCCESS_IS_TRUE, told, "the cache was purged, but not after the article went live")
