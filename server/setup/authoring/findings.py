"""Counts the effects that the probe recorded, and says what is wrong or could not be established."""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum

from execution.core.outcomes import CannotTell, Failed, FailureClass, Foreign, Landed, Pending, Present, Refused
from server.setup.authoring.probe import ObservedWrite


class FindingLevel(StrEnum):
    """From worst to best. UNPROVEN means that safety depends on something that the test could not see."""

    FAILED = "failed"
    UNPROVEN = "unproven"
    NOTE = "note"


@dataclass(frozen=True)
class FaultFinding:
    level: FindingLevel
    code: str
    message: str


def count_effects(write: ObservedWrite, *, sent_twice: bool) -> int | None:
    """Return how often the write took effect, or None if its responses and lookups do not show that."""
    accepted, distinct = len(write.receipts), max(len(write.ids), write.rows if write.responses else 0)
    if distinct > 1:
        return distinct
    if accepted > 1 and (_changed_fields(write) or not (write.operation.idempotent or sent_twice)):
        return accepted
    if write.has_unknown_outcome or (sent_twice and write.responses and not _is_definite_response(write.responses[-1])):
        return None
    if accepted <= 1:
        return accepted
    # Getting the step's own ID back proves nothing: a restock returns the same product each time.
    return 1 if write.ids - (write.undoes.ids if write.undoes else set()) else None


def findings_for_write(write: ObservedWrite, *, sent_twice: bool, counted: bool) -> Iterator[FaultFinding]:
    """Judge one write. `counted` says that the author's own counter is compared as well."""
    name, count = f'"{write.name}"', count_effects(write, sent_twice=sent_twice)
    repeated = len(write.responses) > 1 and (sent_twice or write.operation.idempotent)
    if write.found_unwritten:
        message = (
            f"The lookup of {name} reported an effect that the system had not accepted, so Remit would skip the write. "
            "Make it match only this command's effect, and give each scenario its own objects with {id} or --setup."
        )
        yield FaultFinding(FindingLevel.FAILED, "lookup_false_positive", message)
    if write.missed and not sent_twice:
        yield _missed_lookup_finding(write)
    if write.is_harmlessly_repeated:
        return
    if repeated and ((count or 0) > 1 or (write.missed and sent_twice)):
        yield not_idempotent_finding(write.name, _describe_second_effect(write))
    elif (count or 0) > 1:
        message = f"{name} has {count} effects. Check that it writes once and that its lookup finds exactly that write."
        yield FaultFinding(FindingLevel.FAILED, "duplicate_effect", message)
    elif count is None and not counted:
        relied_on = write.operation.idempotent or write.operation.lookup is None
        cause = "was sent twice, and its responses do not show whether it" if repeated else "may or may not have"
        message = f"{name} {cause} {'took effect twice' if repeated else 'taken effect'}. Use --count to find out."
        yield FaultFinding(FindingLevel.UNPROVEN if relied_on else FindingLevel.NOTE, "not_counted", message)
    if write.undoes and write.receipts and not write.operation.lookup and isinstance(write.undoes.last_lookup, Present):
        message = f'The lookup of "{write.undoes.name}" still finds it after {name}. Give the compensation a lookup.'
        yield FaultFinding(FindingLevel.UNPROVEN, "compensation_unverified", message)


def not_idempotent_finding(name: str, evidence: str) -> FaultFinding:
    """Report that a second delivery changed the system again."""
    fix = "Make the system deduplicate it by its key, or set a state instead of adding to one."
    return FaultFinding(
        FindingLevel.FAILED, "not_idempotent", f'"{name}" is not idempotent: sent twice, {evidence}. {fix}'
    )


def _is_definite_response(response: object) -> bool:
    return isinstance(response, Landed) or (
        isinstance(response, Refused) and response.failure != FailureClass.TRANSIENT
    )


def _describe_second_effect(write: ObservedWrite) -> str:
    if len(write.ids) > 1:
        return "it returned different IDs"
    if changed := _changed_fields(write):
        return f"it returned different values for {', '.join(changed)}"
    return "its lookup no longer finds it" if write.missed else f"its lookup finds {write.rows} matches"


def _changed_fields(write: ObservedWrite) -> list[str]:
    """Return the numeric result fields that a repeat changed. Versions and texts such as timestamps may differ."""
    if not write.receipts:
        return []
    first, last = write.receipts[0].data, write.receipts[-1].data
    numbers = (name for name, value in first.items() if type(value) in (int, float) and name != "version")
    return [name for name in numbers if last.get(name, first[name]) != first[name]]


def _missed_lookup_finding(write: ObservedWrite) -> FaultFinding:
    if isinstance(write.last_lookup, Pending | Failed):
        state = "has failed" if isinstance(write.last_lookup, Failed) else "is still pending"
        message = f'The work that "{write.name}" started {state}. Use arguments with which it succeeds quickly.'
        return FaultFinding(FindingLevel.FAILED, "job_not_finished", message)
    fix = "It must search by key or arguments, because a lost response has no ID."
    if isinstance(write.last_lookup, CannotTell | Foreign):
        message = f'The lookup of "{write.name}" failed with {write.last_lookup.code} after the write. {fix}'
        return FaultFinding(FindingLevel.FAILED, "lookup_failed", message)
    message = (
        f'The system accepted "{write.name}", but its lookup found nothing within lag_s = {write.lag_s:g}, so it '
        f"could be repeated. {fix} Also check its paging, lag_s, and that the write has an effect."
    )
    return FaultFinding(FindingLevel.FAILED, "lookup_false_negative", message)
