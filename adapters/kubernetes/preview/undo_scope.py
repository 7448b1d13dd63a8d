"""Limits the undo of a creation to what the command made, and names what else stays or is lost."""

import re
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from adapters.kubernetes.connection.refusals import CHANGED_SINCE
from adapters.kubernetes.drafting.drafts import Draft, KubeCall
from adapters.kubernetes.objects.dependent import Dependent
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import DEFINITION, NAMESPACE, Address, defined_kinds
from adapters.kubernetes.objects.name_lists import and_more
from adapters.kubernetes.preview.adoption import (
    CLAIM,
    POD,
    REVISION,
    VOLUMES_PATH,
    claims_of,
    deletes_claims,
    find_adopted,
    is_retained,
    ordinals,
)
from adapters.kubernetes.preview.dependents import Dependents, find_dependents, list_metadata
from adapters.kubernetes.workloads.rollouts import WORKLOADS, waits_for_each_pod
from remit import Rejected, plural

NAMED_MAX: Final = 5
SAVED_ADOPTIONS_MAX: Final = 200
_NAMES_CHARS_MAX: Final = 240
_NEW_PODS: Final = "The pods and revisions that were deleted with it do not come back. It starts new pods."
_PLAIN_NAME: Final = re.compile(r"[a-z0-9.-]+")
"""A status is trusted text, so it only counts the objects whose names may be sentences."""


async def with_scope(call: KubeCall, draft: Draft, dependents: Dependents) -> tuple[Draft, Dependents]:
    """Return the write as its page shows it. Raises Rejected for an undo that cannot spare someone else's object."""
    if call.original is None:
        return await _with_adoption(call, draft), dependents
    if _restarts_workload(call, draft):
        return replace(draft, notes=(*draft.notes, _NEW_PODS)), dependents
    if not _undoes_creation(call, draft):
        return draft, dependents
    draft, dependents = await _limited(call, draft, dependents)
    return replace(draft, notes=(*draft.notes, *await _remains(call, draft, dependents))), dependents


async def undo_outlook(call: KubeCall, draft: Draft) -> list[str]:
    """A rollback has no page of its own, so the page of the write says what one would leave or lose."""
    notes = []
    adopted = (await find_adopted(call, draft)).objects
    if adopted:
        notes.append("An undo deletes it alone. Its pods keep running, and those that it replaced do not come back.")
    if not draft.address.kind.is_built_in and any(each.path.startswith("spec.") for each in draft.changed_fields):
        notes.append("An undo restores these fields, but may not reverse what its operator has done in the meantime.")
    changes_pods = any(each.path.startswith("spec.template") for each in draft.changed_fields)
    if changes_pods and waits_for_each_pod(draft.address.kind, draft.after):
        notes.append("If a new pod does not become ready, an undo restores the template, but you must delete that pod.")
    if draft.address.kind.label != "StatefulSet" or not dig(draft.after, "spec", "volumeClaimTemplates"):
        return notes
    if draft.before is None and deletes_claims(draft.after, "whenDeleted") and not adopted:
        notes.append("An undo deletes the volume claims that it makes, and their data, because whenDeleted is Delete.")
    elif draft.before is None:
        notes.append("An undo leaves its volume claims, and the namespace that holds them.")
    elif set(ordinals(draft.after)) - set(ordinals(draft.before)) and deletes_claims(draft.before, "whenScaled"):
        notes.append("An undo deletes the added pods' volume claims, and their data, because whenScaled is Delete.")
    return notes


async def saved_scope(call: KubeCall, draft: Draft) -> Object:
    """Return what to store before the write: what a creation adopts, or how far an undo goes and what it will say."""
    if call.original is None:
        adopted = list((await find_adopted(call, draft)).objects.items())[:SAVED_ADOPTIONS_MAX]
        return {"adopted": {uid: [each.kind.label, each.name] for uid, each in adopted}} if adopted else {}
    if _undoes_creation(call, draft):
        draft, dependents = await _limited(call, draft, await find_dependents(call, draft))
        sentences = [*await _remains(call, draft, dependents), *_losses(draft, dependents)]
        return {"keeps_dependents": draft.request.keeps_dependents, "notice": " ".join(sentences)}
    if _restarts_workload(call, draft):
        return {"notice": _NEW_PODS}
    if draft.changes_nothing and draft.address.kind.label == NAMESPACE:
        return {"notice": " ".join(draft.notes)}
    if deletes_claims(draft.after, "whenScaled") and draft.before is not None:
        removed = len(set(ordinals(draft.before)) - set(ordinals(draft.after)))
        return {"notice": "The volume claims of the removed pods are deleted, with their data."} if removed else {}
    return {}


def as_saved(call: KubeCall, draft: Draft) -> Draft:
    """Return the write with the scope that was stored for it."""
    return _orphaning(draft) if dig(call.saved, "keeps_dependents") else draft


async def sparing_claims(call: KubeCall, draft: Draft) -> Draft:
    """A namespace stays if all that is left in it are volume claims, which outlive the StatefulSets that made them."""
    lasting = [each for each in (await find_dependents(call, draft)).found if not each.is_rebuilt]
    if not lasting or not all(each.address.kind.label == CLAIM.label and each.is_generated for each in lasting):
        return draft
    note = f"{draft.address} stays, because it still holds {_names(_named(lasting))}."
    return replace(draft, after=draft.before, notes=(note,))


async def _with_adoption(call: KubeCall, draft: Draft) -> Draft:
    adopted = (await find_adopted(call, draft)).objects
    if not adopted:
        return draft
    names = _names((each.kind.label, each.name) for each in adopted.values())
    note = f"It adopts {names}, and may replace or remove pods that do not fit its specification."
    return replace(draft, notes=(*draft.notes, note))


def _undoes_creation(call: KubeCall, draft: Draft) -> bool:
    return call.original is not None and draft.before is not None and draft.after is None


def _restarts_workload(call: KubeCall, draft: Draft) -> bool:
    """Whether an undo recreates a workload that was deleted with its pods."""
    is_recreated = draft.before is None and draft.after is not None
    return is_recreated and draft.address.kind.label in WORKLOADS and not call.args.keep_dependents


def _orphaning(draft: Draft) -> Draft:
    return replace(draft, request=replace(draft.request, keeps_dependents=True))


async def _limited(call: KubeCall, draft: Draft, dependents: Dependents) -> tuple[Draft, Dependents]:
    """A deletion takes all dependents or none. A pod that replaced an adopted one does its work, so none is right."""
    label = draft.address.kind.label
    if label in (NAMESPACE, DEFINITION):
        _require_empty(draft, dependents)
        return draft, dependents
    if label == CLAIM.label:
        await _require_own_volume(call, draft)
    owned = tuple(each for each in dependents.found if each.owners)
    if not (_adopted(call) or any(_is_foreign(each, draft) for each in owned)):
        return draft, dependents
    by_name = tuple(each for each in dependents.found if not each.owners)
    return _orphaning(draft), Dependents(by_name, kept=owned)


def _adopted(call: KubeCall) -> dict[str, list[str]]:
    assert call.original is not None
    adopted: dict[str, list[str]] = call.original.saved.get("adopted", {})
    return adopted


def _is_foreign(dependent: Dependent, draft: Draft) -> bool:
    """Whether an owned object is older than the created one, or got its owner from someone who did not make it."""
    created = dig(draft.before, "metadata", "creationTimestamp") or ""
    return dependent.is_adopted or "" < dependent.created < created


def _require_empty(draft: Draft, dependents: Dependents) -> None:
    assert draft.before is not None
    if dependents.lasting:
        message = f"Deleting {draft.address} would also delete {dependents.lasting[0]}, which was added since."
        raise Rejected(CHANGED_SINCE, message)
    defined = defined_kinds(draft.before) if draft.address.kind.label == DEFINITION else []
    if any(kind.label in dependents.unlisted for kind in defined):
        message = f"Deleting {draft.address} would delete every object of its kind, and Remit could not list them."
        raise Rejected(CHANGED_SINCE, message)


async def _require_own_volume(call: KubeCall, draft: Draft) -> None:
    """The name of a volume that was provisioned for a claim contains the claim's UID."""
    metadata = dig(draft.before, "metadata")
    name = dig(draft.before, "spec", "volumeName")
    if not name or metadata["uid"] in name:
        return
    volume = await call.client.read_if_possible(f"{VOLUMES_PATH}/{name}")
    is_newer = volume is not None and volume["metadata"]["creationTimestamp"] > metadata["creationTimestamp"]
    if not (is_newer or is_retained(volume)):
        message = f"{draft.address} is bound to the existing volume {name}. Deleting it may delete that volume's data."
        raise Rejected(CHANGED_SINCE, message)


async def _remains(call: KubeCall, draft: Draft, dependents: Dependents) -> list[str]:
    """Say what an undo leaves in place, and what it cannot bring back."""
    sentences = []
    if draft.request.keeps_dependents:
        kept = [each for each in dependents.kept if each.address.kind.label != REVISION.label]
        stay = f" It leaves {_names(_named(kept))} in place." if kept else ""
        sentences.append(f"The undo deletes only {draft.address}, because that had adopted existing objects.{stay}")
    if gone := await _replaced_pods(call, draft.address):
        sentences.append(f"It cannot bring back the original {_names(gone)}, removed or replaced since.")
    claims, _ = await claims_of(call.client, draft.address, draft.before)
    owned = {each.uid for each in (*dependents.found, *dependents.kept)}
    if staying := [(CLAIM.label, each.name) for uid, each in claims.items() if uid not in owned]:
        sentences.append(f"The data stays in {_names(staying)}.")
    return sentences


async def _replaced_pods(call: KubeCall, address: Address) -> list[tuple[str, str]]:
    pods = {uid: name for uid, (label, name) in _adopted(call).items() if label == POD.label}
    if not pods:
        return []
    items, is_complete = await list_metadata(call.client, POD, address.namespace)
    present = {item["metadata"]["uid"] for item in items}
    return [(POD.label, name) for uid, name in pods.items() if is_complete and uid not in present]


def _losses(draft: Draft, dependents: Dependents) -> list[str]:
    """Repeat for the result what an undo's page lists as deleted."""
    sentences = []
    if lasting := [each for each in dependents.found if not each.is_rebuilt]:
        sentences.append(f"The undo also deletes {_names(_named(lasting))}, and Remit keeps no copy.")
    if draft.address.kind.label == CLAIM.label and dig(draft.before, "spec", "volumeName"):
        sentences.append(f"The data that was written to {draft.address} may be deleted with it.")
    if draft.address.kind.label == NAMESPACE and dependents.unlisted:
        sentences.append(f"Remit could not list every kind in {draft.address}, so more may be deleted with it.")
    return sentences


def _named(dependents: Iterable[Dependent]) -> list[tuple[str, str]]:
    return [(each.address.kind.label, each.address.name) for each in dependents]


def _names(objects: Iterable[tuple[str, str]]) -> str:
    """Name the first few objects, as in `Pod web-0, Pod web-1 and 3 more`. Revisions matter least."""
    ordered = sorted(objects, key=lambda each: (each[0] == REVISION.label, each))
    named = [f"{label} {name}" for label, name in ordered if _PLAIN_NAME.fullmatch(name)][:NAMED_MAX]
    while len(", ".join(named)) > _NAMES_CHARS_MAX:
        named.pop()
    others = len(ordered) - len(named)
    if not named:
        return f"{others} {plural('object', others)}"
    return ", ".join(named) + and_more(others)
