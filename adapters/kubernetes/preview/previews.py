"""Turns a draft into the preview that the approver sees and that rules test."""

import asyncio
import json
from collections.abc import Iterator
from dataclasses import replace
from itertools import groupby
from typing import Any, Final, Literal

import yaml
from pydantic import BaseModel

from adapters.kubernetes.drafting.drafts import Draft, KubeCall
from adapters.kubernetes.drafting.dropped_fields import describe_dropped, with_unrestored_fields
from adapters.kubernetes.drafting.startups import is_held_back
from adapters.kubernetes.objects.changed_passwords import masked_sides
from adapters.kubernetes.objects.content import LAST_APPLIED
from adapters.kubernetes.objects.fields import Object, dig, digest, fields_of
from adapters.kubernetes.objects.list_items import ItemDiff
from adapters.kubernetes.objects.name_lists import list_first
from adapters.kubernetes.preview.actions import later_actions, started_action
from adapters.kubernetes.preview.budgets import BREAKS_BUDGET, disruption_of
from adapters.kubernetes.preview.consequences import (
    effect_notes,
    is_final_removal,
    kept_note,
    recreation_note,
    unseen_effect,
    why_irreversible,
)
from adapters.kubernetes.preview.dangers import content_dangers, grants_access, removals
from adapters.kubernetes.preview.dependents import Dependents
from adapters.kubernetes.preview.managed_objects import Managed, managed_objects, nested_deletions
from adapters.kubernetes.preview.owners import ownership_notes
from adapters.kubernetes.preview.traffic import traffic_after
from adapters.kubernetes.preview.undo_rights import why_undo_is_refused
from adapters.kubernetes.preview.undo_scope import undo_outlook
from adapters.kubernetes.preview.users import Users
from adapters.kubernetes.workloads.replacements import replacing_controller
from remit import Change, ChangeAction, ChangeList, Fact, Preview

NAMES_PER_KIND_MAX: Final = 10
UNLISTED_KINDS_MAX: Final = 8
CAUTION_CHARS_MAX: Final = 480
_FORCED: Final = (
    "The cluster does not wait for the pod's containers to stop. If its node still runs them, they and a replacement "
    "may use the same name and data at once."
)


class Facts(BaseModel):
    """What approval rules can test. `fields` is empty for a creation or a deletion."""

    action: Literal["create", "change", "delete"]
    kind: str
    namespace: str
    name: str
    fields: list[str]
    replicas: int | None = None


async def preview_of(call: KubeCall, draft: Draft, dependents: Dependents, users: Users) -> Preview:
    if call.original is not None:
        draft = with_unrestored_fields(draft, call.original.saved)
    state = {"object": draft.state, "dependents": digest(dependents.lasting)}
    if draft.pin is not None:
        state["pin"] = draft.pin
    if draft.changes_nothing:
        outcome = "stays as it is" if draft.dropped or draft.staying else "is already as requested"
        notes = (f"{draft.address} {outcome}, so nothing is written.", *effect_notes(draft))
        return Preview(
            ChangeList(notes=notes),
            state=state,
            facts=_facts(draft),
            warning=_warning(draft),
            is_provisional=draft.is_provisional,
        )
    preview = Preview(
        await _change_list(call, draft, dependents, users),
        state=state,
        facts=_facts(draft),
        warning=_warning(draft),
        is_provisional=draft.is_provisional,
        has_lasting_harm=grants_access(draft),
    )
    return await _with_disruption(call, draft, preview)


async def _with_disruption(call: KubeCall, draft: Draft, preview: Preview) -> Preview:
    """Whether a pod can be spared depends on the others at that moment, so its approval pins the answer."""
    disruption = await disruption_of(call, draft)
    if not draft.deletes_pod:
        changes = replace(preview.changes, notes=(*preview.changes.notes, *filter(None, [disruption.doubt])))
        return replace(preview, changes=changes, warning=f"{disruption.warning} {preview.warning}".strip())
    warned = preview.state | {BREAKS_BUDGET: True}
    return replace(
        preview,
        state=warned if disruption.breaches else preview.state,
        warning=f"{disruption.warning or disruption.doubt} {preview.warning}".strip(),
    )


async def _change_list(call: KubeCall, draft: Draft, dependents: Dependents, users: Users) -> ChangeList:
    managed = managed_objects(draft)
    irreversible = await _why_final(call, draft, dependents, managed)
    traffic = await traffic_after(call, draft)
    old, new = draft.old, draft.shown
    if call.settings.mask_credentials:
        old, new = await asyncio.to_thread(masked_sides, old, new)
    diff = ItemDiff.of(old, new) if draft.action is ChangeAction.CHANGE else ItemDiff()
    dangers = [*users.dangers(draft.address), *managed.dangers, *traffic.dangers, *content_dangers(draft)]
    caution, others = _caution([*dangers, *removals(diff)])
    if call.original is not None:  # an undo's notes have every danger, and its summary drops the repeated ones
        others = dangers
    notes = [f"{each[0].upper()}{each[1:]}." for each in others]
    notes += [*await _notes(call, draft, dependents, is_undoable=not irreversible), *traffic.notes, *managed.notes]
    notes += users.notes
    own = replace(_own_change(draft, diff, old, new), irreversible=irreversible, caution=caution)
    deleted = (*managed.changes, *_dependent_changes(call, dependents))
    nested = nested_deletions(deleted)
    is_complete = managed.is_complete and not (dependents.unlisted or nested)
    return ChangeList((own, *deleted), is_complete=is_complete, notes=(*notes, *nested))


async def _why_final(call: KubeCall, draft: Draft, dependents: Dependents, managed: Managed) -> str:
    if managed.program:
        return f"{managed.program} deletes what it deployed, and Remit keeps no copy of that."
    reason = why_irreversible(draft, dependents)
    if reason or call.original is not None:
        return reason
    return started_action(draft) or await why_undo_is_refused(call, draft)


async def _notes(call: KubeCall, draft: Draft, dependents: Dependents, *, is_undoable: bool) -> list[str]:
    shown = [*await ownership_notes(call.client, draft), *effect_notes(draft), *draft.notes]
    if is_undoable and call.original is None:
        shown += [*later_actions(draft), *await undo_outlook(call, draft)]
        if draft.after is None:
            shown.append(recreation_note(draft, dependents))
    if draft.request.keeps_dependents:
        shown.append(kept_note(dependents))
    if draft.deletes_pod and (controller := replacing_controller(draft.before)):
        shown.append(f"It counts as ready once {controller['kind']} {controller['name']} has a ready pod in its place.")
    if is_held_back(draft.old, draft.new):
        shown.append("Its update strategy replaces no running pod, so the new template does not take effect yet.")
    if dependents.unlisted:
        shown.append(_incomplete_note(dependents))
    return shown


def _warning(draft: Draft) -> str:
    dropped = describe_dropped(draft.dropped) if draft.dropped else ""
    forced = _FORCED if draft.request.is_forced else ""
    return " ".join(filter(None, (forced, unseen_effect(draft), dropped)))


def _name(draft: Draft) -> str:
    return f"{dig(draft.request.body, 'metadata', 'generateName')}*" if draft.is_named_later else draft.address.name


def _caution(phrases: list[str]) -> tuple[str, list[str]]:
    """Join as many phrases as the summary has room for, and return the others with them."""
    count = len(phrases)
    while count > 1 and len("; ".join(phrases[:count])) > CAUTION_CHARS_MAX:
        count -= 1
    return "; ".join(phrases[:count]), phrases[count:]


def _own_change(draft: Draft, diff: ItemDiff, old: Object | None, new: Object | None) -> Change:
    address = draft.address
    name = f"{address.namespace}/{_name(draft)}".removeprefix("/")
    before: Any = old and _as_text(_without_last_applied(old))
    after: Any = new and _as_text(new)
    if draft.is_named_later:
        after = after.replace(address.name, _name(draft))
    if draft.action is ChangeAction.CHANGE:
        before, after = _field_values(diff)
    return Change(
        kind=address.kind.label,
        name=name,
        action=ChangeAction.DELETE if is_final_removal(draft) else draft.action,
        before=before,
        after=None if is_final_removal(draft) else after,
        whole=_replaced_texts(diff),
    )


def _replaced_texts(diff: ItemDiff) -> tuple[Object, Object]:
    """Return the fields that get another value. Those that are removed have a caution of their own."""
    before, after = fields_of(diff.fields)
    paths = [path for path in before if path in after]
    return {path: before[path] for path in paths}, {path: after[path] for path in paths}


def _field_values(diff: ItemDiff) -> tuple[Any, Any]:
    """Return the changed fields. If one has several lines, each line carries its path, so only those changed show."""
    before, after = fields_of(diff.fields)
    texts = {path for path, value in (*before.items(), *after.items()) if isinstance(value, str) and "\n" in value}
    if not texts:
        return before, after

    def lines(fields: Object) -> Iterator[str]:
        for path, value in fields.items():
            if path in texts and isinstance(value, str):
                yield from (f"{path} | {line}" for line in value.split("\n"))
            else:
                yield f"{path}: {json.dumps(value, ensure_ascii=False, sort_keys=True)}"

    return "\n".join(lines(before)), "\n".join(lines(after))


def _without_last_applied(content: Object) -> Object:
    annotations = dict(content["metadata"].get("annotations") or {})
    if annotations.pop(LAST_APPLIED, None) is None:
        return content
    return content | {"metadata": content["metadata"] | {"annotations": annotations}}


class _Dumper(yaml.SafeDumper):
    """Writes text of several lines as a block, so that a file in a ConfigMap stays readable."""

    def represent_text(self, text: str) -> yaml.ScalarNode:
        return self.represent_scalar("tag:yaml.org,2002:str", text, style="|" if "\n" in text else None)

    def ignore_aliases(self, data: Any) -> bool:
        return True


_Dumper.add_representer(str, _Dumper.represent_text)


def _as_text(content: Object) -> str:
    return yaml.dump(content, Dumper=_Dumper, allow_unicode=True, width=1_000).removesuffix("\n")


def _dependent_changes(call: KubeCall, dependents: Dependents) -> Iterator[Change]:
    """Objects in namespaces that agents may not use are only counted."""
    ordered = sorted(dependents.found, key=lambda each: (each.is_rebuilt, str(each.address)))
    for (_, kind), group in groupby(ordered, key=lambda each: (each.is_rebuilt, each.address.kind.label)):
        addresses = [each.address for each in group]
        named = [each for each in addresses if not each.namespace or call.client.allows(each.namespace)]
        del named[NAMES_PER_KIND_MAX:]
        for address in named:
            yield Change(kind=kind, name=address.full_name, action=ChangeAction.DELETE)
        if others := len(addresses) - len(named):
            yield Change(kind=kind, name="", action=ChangeAction.DELETE, count=others)


def _incomplete_note(dependents: Dependents) -> str:
    kinds = list_first(dependents.unlisted, UNLISTED_KINDS_MAX, "kinds")
    return (
        f"The list of what is deleted with it is incomplete: Remit could not list all of {kinds}. "
        "No undo restores those."
    )


def _facts(draft: Draft) -> dict[str, Fact]:
    facts: dict[str, Fact] = {
        "action": str(ChangeAction.DELETE if is_final_removal(draft) else draft.action),
        "kind": draft.address.kind.label,
        "namespace": draft.address.namespace,
        "name": _name(draft),
        "fields": [each.path for each in draft.changed_fields],
    }
    replicas = dig(draft.new, "spec", "replicas")
    if type(replicas) is int and replicas != dig(draft.old, "spec", "replicas"):
        facts["replicas"] = replicas
    return facts
