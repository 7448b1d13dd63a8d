"""Drafts the write that an agent's apply, patch or delete asks for."""

from contextlib import aclosing
from copy import deepcopy
from dataclasses import replace
from datetime import datetime
from typing import Final

from adapters.kubernetes.connection.requests import Request, Verb
from adapters.kubernetes.drafting.arguments import ApplyArguments, ObjectArguments, PatchArguments
from adapters.kubernetes.drafting.cron_jobs import job_from_cron_job
from adapters.kubernetes.drafting.deployers import has_record
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, earlier_drafts, planned_kinds, starting_point
from adapters.kubernetes.drafting.dropped_fields import with_dropped_fields
from adapters.kubernetes.drafting.dry_runs import dry_run, dry_run_in_plan
from adapters.kubernetes.drafting.manifest_requests import creation_request, update_requests
from adapters.kubernetes.drafting.prediction import predict
from adapters.kubernetes.drafting.startups import startup_of
from adapters.kubernetes.objects.cut_texts import CUT_MARK, refuse_cut_texts
from adapters.kubernetes.objects.fields import ALLOCATED, Object, dig, digest
from adapters.kubernetes.objects.kinds import DEFINITION, NAMESPACE, Address, Kind
from adapters.kubernetes.objects.masked_lines import with_stored_secrets
from adapters.kubernetes.objects.passwords import check_masked_write
from adapters.kubernetes.objects.secrets import check_write
from adapters.kubernetes.workloads.revisions import revision_to_restore
from remit import CREDENTIAL_MASK, ErrorCode, Rejected

DELETION_WAIT_S: Final = 60.0
_NAME_PREFIX_CHARS_MAX: Final = 55
_NAME_SUFFIX_CHARS: Final = 8


async def draft_apply(call: KubeCall) -> Draft:
    manifest = call.args.body()
    if CUT_MARK in str(manifest):
        _, before, _ = await starting_point(call, await _manifest_address(call))
        refuse_cut_texts(manifest, before)
    if call.settings.mask_credentials:
        if manifest["kind"] == "ConfigMap" and CREDENTIAL_MASK in str(manifest):
            _, before, _ = await starting_point(call, await _manifest_address(call))
            manifest = with_stored_secrets(manifest, before)
        check_masked_write(manifest, None)
    return with_dropped_fields(await _draft_manifest(call, deepcopy(manifest)), Request(Verb.APPLY, manifest))


async def _draft_manifest(call: KubeCall, manifest: Object) -> Draft:
    address = await _manifest_address(call)
    is_named_later = not manifest["metadata"].get("name")
    manifest["metadata"] |= {"name": address.name, "namespace": address.namespace}
    if not address.namespace:
        del manifest["metadata"]["namespace"]
    if address.kind.has_status:
        manifest.pop("status", None)
    notes: tuple[str, ...] = ()
    if call.args.run_cronjob:
        manifest, notes = await job_from_cron_job(call, manifest)
    request = creation_request(manifest)
    if _is_likely_new(call, address):
        await call.client.read_ahead(
            [lambda api: api.read(address.path), lambda api: request.dry_run(api, address, None)]
        )
    live, before, earlier = await starting_point(call, address)
    if before is not None and not dig(before, "metadata", "deletionTimestamp"):
        return await _draft_update(call, address, manifest, live, before, earlier)
    if before is not None and _is_stuck(call, before):
        raise _terminating(address, before)
    if address.kind.is_secret:
        check_write(manifest, None, null_removes=False)
    draft = Draft(address=address, request=request, before=None, after=manifest, is_named_later=is_named_later)
    draft = replace(draft, notes=notes)
    if live is None:
        return await dry_run(call, draft, None)
    if dig(live, "metadata", "deletionTimestamp") or live["metadata"].get("finalizers"):
        finalizers = ", ".join(live["metadata"].get("finalizers") or ()) or "none"
        note = f"It is created only if the deleted object is gone within a minute (finalizers: {finalizers})."
        draft = replace(draft, notes=(note,))
    return await dry_run_in_plan(call, replace(draft, waits=True), live)


def _is_likely_new(call: KubeCall, address: Address) -> bool:
    """Whether a plan's first preview, which has no earlier one to go by, has just met a creation."""
    if call.stage != "proposal" or address.kind.is_secret or not address.kind.is_built_in:
        return False
    earlier = earlier_drafts(call)
    return bool(earlier) and earlier[-1].before is None


async def draft_patch(call: KubeCall) -> Draft:
    args: PatchArguments = call.args
    if args.to_revision is not None:
        return await _draft_rollback(call, args.to_revision)
    body = args.body()
    address = await _named_address(call, "patch")
    default = Verb.STRATEGIC if address.kind.is_built_in else Verb.MERGE
    verb = Verb.JSON if isinstance(body, list) else Verb(args.type or default)
    if verb is Verb.STRATEGIC and not address.kind.is_built_in:
        raise Rejected("invalid_patch", "A custom resource has no strategic merge. Use a merge patch or a JSON patch.")
    live, before, earlier = await starting_point(call, address)
    if before is None:
        raise not_found(address)
    refuse_cut_texts(body, before)
    if call.settings.mask_credentials:
        body = with_stored_secrets(body, before)
        check_masked_write(body, before)
    request = Request(verb, body, subresource=args.subresource or "")
    return with_dropped_fields(await _draft_change(call, address, request, live, before, earlier), request)


async def _draft_rollback(call: KubeCall, wanted: int | str) -> Draft:
    address = await _named_address(call, "patch")
    live, before, earlier = await starting_point(call, address)
    if before is None:
        raise not_found(address)
    revision = await revision_to_restore(call.client, address, before, wanted)
    request = Request(Verb.JSON, [{"op": "replace", "path": "/spec/template", "value": revision.template}])
    draft = await _draft_change(call, address, request, live, before, earlier)
    notes = [f"It gets the pod template of revision {revision.number}. ConfigMaps and Secrets are not rolled back."]
    if dig(before, "spec", "paused"):
        notes.append("It is paused, so its pods are not replaced until it is resumed.")
    return with_dropped_fields(replace(draft, notes=(*notes, *draft.notes)), request)


async def draft_delete(call: KubeCall) -> Draft:
    address = await _named_address(call, "delete")
    _, before, earlier = await starting_point(call, address)
    if before is None:
        raise not_found(address)
    if call.args.force and address.kind.label != "Pod":
        raise Rejected(
            ErrorCode.INVALID, f"Only a pod has a grace period that force can skip. Delete {address} without it."
        )
    if dig(before, "metadata", "deletionTimestamp") and not (call.args.force and _is_in_grace_period(before)):
        raise _terminating(address, before)
    if call.args.keep_dependents and address.kind.label in (NAMESPACE, DEFINITION):
        raise Rejected(ErrorCode.INVALID, f"The cluster always deletes the objects of a {address.kind.label} with it.")
    request = Request(Verb.DELETE, keeps_dependents=call.args.keep_dependents, is_forced=call.args.force)
    draft = Draft(address=address, request=request, before=before, after=None)
    startup = startup_of(call, draft)
    return _pinned(replace(draft, awaits_replacement=bool(startup and startup.wait_s)), earlier)


async def is_still_deleted(call: KubeCall) -> bool | None:
    """The `still_shows` of a deletion. Another object with the same name is a new target, whatever its state."""
    uid = dig(await call.client.read((await address_of(call)).path), "metadata", "uid")
    deleted = dig(call.saved, "uid") or dig(call.approved, "pin")
    if uid is None:
        return True
    return bool(deleted.startswith(uid)) if deleted else None


async def address_of(call: KubeCall) -> Address:
    """Return the address of the object that the call's arguments name."""
    if isinstance(call.args, ApplyArguments):
        return await _manifest_address(call)
    return await _named_address(call, "get")


def not_found(address: Address) -> Rejected:
    return Rejected("not_found", f"{address} does not exist.")


async def _manifest_address(call: KubeCall) -> Address:
    args: ApplyArguments = call.args
    manifest = args.body()
    metadata = manifest["metadata"]
    if manifest["kind"] == "Eviction" and manifest["apiVersion"].startswith("policy/"):
        raise Rejected("unsupported_kind", "To evict a pod, delete it. Remit checks its disruption budgets.")
    kind = await call.client.kind_of(manifest["apiVersion"], manifest["kind"], planned_kinds(call))
    namespace = metadata.get("namespace") or args.namespace
    if kind.is_namespaced and args.namespace not in ("", namespace):
        message = f'The manifest names namespace "{namespace}", but the argument is "{args.namespace}".'
        raise Rejected("namespace_mismatch", message)
    # A name that the server generated could not be found again after a lost response.
    suffix = digest(call.command_id)[:_NAME_SUFFIX_CHARS]
    name = metadata.get("name") or metadata["generateName"][:_NAME_PREFIX_CHARS_MAX] + suffix
    address = call.client.address(kind, namespace, name)
    await call.client.require_writable(kind, "patch")
    return address


async def _named_address(call: KubeCall, verb: str) -> Address:
    args: ObjectArguments = call.args
    kind = await call.client.kind_called(args.kind, planned_kinds(call))
    if isinstance(args, PatchArguments) and args.subresource:
        kind = _through_subresource(kind, args.subresource)
    address = call.client.address(kind, args.namespace, args.name)
    await call.client.require_writable(kind, verb)
    return address


def _through_subresource(kind: Kind, subresource: str) -> Kind:
    """Return the kind as a write to the subresource sees it. For `status`, the status is part of the content."""
    if subresource == "resize" and kind.label == "Pod":
        return kind
    if subresource == "status" and kind.has_status:
        return replace(kind, has_status=False)
    raise Rejected("unsupported_kind", f'{kind.label} has no subresource "{subresource}". Patch the object itself.')


async def _draft_update(
    call: KubeCall, address: Address, manifest: Object, live: Object | None, before: Object, earlier: Draft | None
) -> Draft:
    """Draft a manifest for an existing object, in the first way that the cluster accepts."""
    if address.kind.is_secret:
        check_write(manifest, before, null_removes=False)
    refusals = []
    async with aclosing(update_requests(call.client, address.kind, manifest, before)) as requests:
        async for request in requests:
            try:
                draft = await _draft_change(call, address, request, live, before, earlier)
            except Rejected as refusal:
                if refusal.code != ErrorCode.INVALID:
                    raise
                refusals.append(refusal)
            else:
                updates_record = has_record(before) and request.verb is not Verb.APPLY
                return replace(draft, manifest=manifest, updates_record=updates_record)
    raise refusals[0]


async def _draft_change(
    call: KubeCall, address: Address, request: Request, live: Object | None, before: Object, earlier: Draft | None
) -> Draft:
    if address.kind.is_secret:
        check_write(request.body, before, null_removes=request.verb in (Verb.STRATEGIC, Verb.MERGE))
    draft = _pinned(Draft(address=address, request=request, before=before, after=before), earlier)
    if earlier is None:
        draft = await dry_run(call, draft, live)
        return replace(draft, after=predict(before, request)) if draft.is_predicted else draft
    if request.subresource:  # a dry run would have to make the earlier call's change through the subresource too
        return replace(draft, after=predict(before, request), is_predicted=True, is_provisional=True)
    needs_owners = request.verb is Verb.APPLY and earlier.is_predicted
    is_provisional = draft.is_provisional or needs_owners or not before["metadata"].get("managedFields")
    draft = replace(draft, after=predict(before, request), is_predicted=True, is_provisional=is_provisional)
    return await dry_run_in_plan(call, draft, live)


def _pinned(draft: Draft, earlier: Draft | None) -> Draft:
    """Pin the object by its UID, and a Secret also by its version. An earlier call of a plan may leave them unknown."""
    assert draft.before is not None
    metadata = draft.before["metadata"]
    is_secret = draft.address.kind.is_secret
    if earlier is not None and (is_secret or earlier.pin is None):
        return replace(draft, is_provisional=True)
    pin = f"{metadata['uid']}@{metadata['resourceVersion']}" if is_secret else metadata["uid"]
    is_unknown = earlier is not None and (earlier.is_provisional or ALLOCATED in str(earlier.new))
    return replace(draft, pin=pin, is_provisional=is_unknown)


def _is_stuck(call: KubeCall, stored: Object) -> bool:
    """Whether its deletion is overdue. A more recent one may be the work of the plan's previous call."""
    due_s = datetime.fromisoformat(stored["metadata"]["deletionTimestamp"]).timestamp()
    return call.accepted_at_ms / 1000 - due_s > DELETION_WAIT_S


def _is_in_grace_period(stored: Object) -> bool:
    """Whether a pod waits for its node to confirm that its containers have stopped."""
    return bool(stored["metadata"].get("deletionGracePeriodSeconds"))


def _terminating(address: Address, stored: Object) -> Rejected:
    finalizers = ", ".join(stored["metadata"].get("finalizers") or ())
    cause = f" It remains until these finalizers are removed: {finalizers}." if finalizers else ""
    if finalizers:
        cause += " If their controllers never do that, patch metadata.finalizers."
    if address.kind.label == "Pod" and _is_in_grace_period(stored):
        cause += " If its node is down and cannot confirm that it has stopped, delete it with force set to true."
    return Rejected("terminating", f"{address} is already being deleted.{cause}")
