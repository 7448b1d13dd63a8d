"""Makes a Job from a CronJob's template, as `kubectl create job --from` does."""

from adapters.kubernetes.drafting.drafts import KubeCall, starting_point
from adapters.kubernetes.objects.fields import Object, dig
from remit import Rejected


async def job_from_cron_job(call: KubeCall, job: Object) -> tuple[Object, tuple[str, ...]]:
    """Complete a Job that has only its name and namespace. Returns it with notes for the approver."""
    kind = await call.client.kind_of("batch/v1", "CronJob")
    address = call.client.address(kind, job["metadata"]["namespace"], call.args.run_cronjob)
    live, cron_job, _ = await starting_point(call, address)
    if cron_job is None:
        raise Rejected("not_found", f"{address} does not exist.")
    if live is None or live["metadata"]["uid"] != cron_job["metadata"].get("uid"):
        raise Rejected("not_found", f"{address} is created by this plan. Run it after the plan has finished.")
    template = cron_job["spec"]["jobTemplate"]
    owner = {"apiVersion": kind.api_version, "kind": kind.name, "name": address.name, "controller": True}
    annotations = dig(template, "metadata", "annotations") or {}
    metadata = job["metadata"] | {
        "annotations": annotations | {"cronjob.kubernetes.io/instantiate": "manual"},
        "ownerReferences": [owner | {"uid": live["metadata"]["uid"]}],
    }
    if labels := dig(template, "metadata", "labels"):
        metadata["labels"] = labels
    notes = []
    if dig(cron_job, "spec", "suspend"):
        notes.append(f"{address} is suspended, but this Job runs anyway.")
    if dig(live, "status", "active"):
        notes.append(f"{address} has a running Job. This one runs beside it, whatever its concurrencyPolicy says.")
    return job | {"metadata": metadata, "spec": template["spec"]}, tuple(notes)
