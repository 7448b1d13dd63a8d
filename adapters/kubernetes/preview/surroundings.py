"""Compares what depends on a deleted object with what its page showed, which the preview's memo records."""

import json
from collections.abc import Set
from dataclasses import replace
from typing import Final

from adapters.kubernetes.drafting.drafts import KubeCall
from adapters.kubernetes.objects.fields import digest
from adapters.kubernetes.objects.kinds import Address
from adapters.kubernetes.objects.name_lists import list_first
from adapters.kubernetes.preview.dependents import Dependents
from adapters.kubernetes.preview.users import Users
from remit import ErrorCode, Preview, Rejected, Unavailable

NAMED_MAX: Final = 5
REMEMBERED_DEPENDENTS_MAX: Final = 2_000


def with_surroundings(
    call: KubeCall, target: Address, preview: Preview, dependents: Dependents, users: Users
) -> Preview:
    """Return a deletion's preview with a state that changes if the object gains a user, but not if it loses one.

    Raises:
        Unavailable: The list of a kind has failed, and the page did not say so.
        Rejected: Such a kind can no longer be listed at all.
    """
    if call.memo is not None and not call.memo:  # a release before 0.8.0 signed the state, which must stay the same
        return preview
    unlisted = {*dependents.unlisted, *users.unlisted}
    if call.memo:
        _require_lists(call, target, unlisted, {*dependents.failed, *users.failed})
    new_users = users.names - _shown(call, "users") - _shown(call, "leaving")
    lost = _nameable(call, dependents)
    memo = {
        "users": sorted(_shown(call, "users") | new_users),
        "leaving": sorted(_shown(call, "leaving") | users.leaving),
        "unlisted": sorted(_shown(call, "unlisted") | unlisted),
        "dependents": sorted(lost)[:REMEMBERED_DEPENDENTS_MAX],
    }
    return replace(
        preview,
        state=preview.state | {"users": digest(memo["users"])},
        memo={key: json.dumps(names) for key, names in memo.items()},
        difference=_difference(call, target, lost, new_users) if call.memo else "",
    )


def has_approved_surroundings(call: KubeCall, preview: Preview) -> bool:
    return all(call.approved.get(key) == preview.state.get(key) for key in ("dependents", "users"))


def _shown(call: KubeCall, key: str) -> set[str]:
    return set(json.loads(call.memo[key])) if call.memo else set()


def _nameable(call: KubeCall, dependents: Dependents) -> set[str]:
    """Return those that would be lost for good, except in namespaces that agents may not use."""
    addresses = (each.address for each in dependents.found if not each.is_rebuilt)
    return {str(each) for each in addresses if not each.namespace or call.client.allows(each.namespace)}


def _require_lists(call: KubeCall, target: Address, unlisted: Set[str], failed: Set[str]) -> None:
    """A list that is missing must not pass for an empty one."""
    admitted = _shown(call, "unlisted")
    # The metrics APIs store no objects, and are often down.
    missing = {label for label in unlisted - admitted if "metrics.k8s.io/" not in label}
    consequence = f"so it cannot tell what depends on {target}"
    if missing & failed:
        raise Unavailable(message=f"Remit could not list {_names(missing & failed)}, {consequence}.")
    if admitted:  # the page has warned, and a limited role cannot list a custom kind that was defined since either
        missing = {label for label in missing if "." not in label}
    if missing:
        raise Rejected(
            ErrorCode.CURRENT_VALUE_CHANGED, f"Remit can no longer list every {_names(missing)}, {consequence}."
        )


def _difference(call: KubeCall, target: Address, lost: Set[str], new_users: Set[str]) -> str:
    sentences = []
    shown = _shown(call, "dependents")
    if lost - shown and len(shown) < REMEMBERED_DEPENDENTS_MAX:
        sentences.append(f"Deleting {target} would now also delete {_names(lost - shown)}.")
    if new_users:
        sentences.append(f"{target} is now used by {_names(new_users)}.")
    return " ".join(sentences)


def _names(names: Set[str]) -> str:
    return list_first(sorted(names), NAMED_MAX)
