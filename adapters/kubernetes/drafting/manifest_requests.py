"""Chooses how a manifest is sent, so that it does what `kubectl apply` would on an object that kubectl made."""

import json
from collections.abc import AsyncGenerator
from contextlib import suppress

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.requests import MANAGER, Request, Verb
from adapters.kubernetes.drafting.deployers import HELM_RELEASE, KUBECTL, REMIT, has_record
from adapters.kubernetes.drafting.merge_rules import MergeRules, merge_rules
from adapters.kubernetes.drafting.three_way import claimed_part, three_way_patch
from adapters.kubernetes.objects.content import LAST_APPLIED, SERVER_METADATA
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Kind
from adapters.kubernetes.objects.managed_fields import entries_of, manifest_of, owned_paths


def creation_request(manifest: Object) -> Request:
    """An object that belongs to a Helm release is created in Helm's name, so that the next upgrade can change it."""
    is_released = dig(manifest, "metadata", "annotations", HELM_RELEASE)
    return Request(Verb.APPLY, manifest, "helm" if is_released else MANAGER)


async def update_requests(api: Api, kind: Kind, manifest: Object, stored: Object) -> AsyncGenerator[Request]:
    """Yield the ways to send a manifest for an existing object. A later one is for when the earlier is invalid.

    A merge can be invalid although the manifest is not: it may keep `value` beside a new `valueFrom`.
    """
    verb = Verb.STRATEGIC if kind.is_built_in else Verb.MERGE
    if has_record(stored) and (rules := await merge_rules(api, kind)):
        previous = _recorded_manifest(stored)
        manifest = _with_record(previous, manifest, stored, rules)
        yield Request(verb, three_way_patch(previous, manifest, stored, rules, replaces_items=False))
    else:
        owned = owned_paths(entries_of(stored))
        # In kubectl's name, the server would write Remit's preconditions into the record.
        applier = KUBECTL if KUBECTL in owned and not has_record(stored) else REMIT
        yield Request(Verb.APPLY, manifest, applier.manager)
        previous = manifest_of(stored, owned[applier]) if owned.get(applier) else {}
        rules = await merge_rules(api, kind)
    if kind.is_built_in and rules:
        yield Request(verb, three_way_patch(previous, manifest, stored, rules, replaces_items=True))


def _recorded_manifest(stored: Object) -> Object:
    """Return the manifest that kubectl applied last. A record that cannot be read counts as empty."""
    with suppress(ValueError):
        record = json.loads(stored["metadata"]["annotations"][LAST_APPLIED])
        if isinstance(dig(record, "metadata"), dict):
            metadata = {key: value for key, value in record["metadata"].items() if key not in SERVER_METADATA}
            return {key: value for key, value in record.items() if key != "status"} | {"metadata": metadata}
    return {}


def _with_record(previous: Object, manifest: Object, stored: Object, rules: MergeRules) -> Object:
    """Return the manifest with a copy of itself, so that the next `kubectl apply` can remove what it adds."""
    annotations = manifest["metadata"].get("annotations") or {}
    if not isinstance(annotations, dict):
        return manifest  # the server names the fault
    annotations = {key: text for key, text in annotations.items() if key != LAST_APPLIED}
    manifest = manifest | {"metadata": manifest["metadata"] | {"annotations": annotations}}
    record = claimed_part(previous, manifest, stored, rules)
    if dig(previous, "spec", "replicas") is None and dig(record, "spec", "replicas") is not None:
        # A file that leaves the number to an autoscaler would otherwise reset it to 1.
        record["spec"] = {key: value for key, value in record["spec"].items() if key != "replicas"}
    text = stored["metadata"]["annotations"][LAST_APPLIED]
    if record != previous:
        text = json.dumps(record, sort_keys=True, separators=(",", ":"), ensure_ascii=False) + "\n"
    return manifest | {"metadata": manifest["metadata"] | {"annotations": annotations | {LAST_APPLIED: text}}}
