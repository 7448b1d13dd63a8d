"""The arguments of the write tools, and how a manifest is split into objects."""

import json
import re
from collections.abc import Iterator
from typing import Any, Final, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, model_validator
from pydantic.json_schema import SkipJsonSchema

from adapters.kubernetes.drafting.startups import WaitReadySeconds
from adapters.kubernetes.objects.content import SERVER_METADATA
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.yaml import checked_copy, read_documents
from remit import Rejected

KIND_HELP: Final = "As in kubectl: Deployment, deploy, or widgets.example.com."
NAMESPACE_HELP: Final = "Omit it for the default namespace, or if the kind has none."
_VERSION_CHARS_MAX: Final = 100
_COUNTERS: Final = frozenset({"deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation"})


class Arguments(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid")


class ApplyArguments(Arguments):
    manifest: str | dict[str, Any] | None = Field(None, description="YAML or JSON. Separate several objects with ---.")
    namespace: str = Field("", max_length=253, description="For objects that name none. Omit it for the default.")
    run_cronjob: str = Field(default="", max_length=52, description="Instead of a manifest: a CronJob to run now.")
    wait_ready_seconds: WaitReadySeconds = None
    # `split_manifest` keeps an object's resourceVersion here, where it is no part of the call's key.
    read_version: SkipJsonSchema[str] = Field(default="", max_length=_VERSION_CHARS_MAX)

    @model_validator(mode="after")
    def _require_one_source(self) -> Self:
        if (self.manifest is None) != bool(self.run_cronjob):
            raise ValueError("give either manifest or run_cronjob")
        return self

    def names_its_object(self) -> bool:
        """A manifest with `generateName`, like the run of a CronJob, creates another object each time."""
        return self.manifest is not None and "generateName" not in self.manifest

    def objects(self) -> list[Object]:
        """Return the manifest's objects, without the metadata that only the cluster sets. Raises Rejected."""
        manifest = self.manifest
        if manifest is None:  # the rest of the Job comes from the stored CronJob
            return [
                {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"generateName": f"{self.run_cronjob}-manual-"}}
            ]
        documents = read_documents(manifest) if isinstance(manifest, str) else [checked_copy(manifest)]
        objects = [_checked(item, number) for number, item in enumerate(_items(documents), start=1)]
        if not objects:
            raise Rejected("invalid_manifest", "The manifest contains no object.")
        return objects

    def resource_version(self) -> str:
        """Return the version that the manifest of one object was made from, if it says."""
        return self.read_version or self.resource_versions()[0]

    def resource_versions(self) -> list[str]:
        """Return that version of each object."""
        documents = read_documents(self.manifest) if isinstance(self.manifest, str) else [self.manifest]
        return list(map(_resource_version, _items(documents)))

    def body(self) -> Object:
        first, *others = self.objects()
        if others:
            raise Rejected("invalid_manifest", "This call takes one object. Give each object a call of its own.")
        return first


class ObjectArguments(Arguments):
    kind: str = Field(min_length=1, max_length=320, description=KIND_HELP)
    name: str = Field(min_length=1, max_length=253)
    namespace: str = Field("", max_length=253, description=NAMESPACE_HELP)


class DeleteArguments(ObjectArguments):
    keep_dependents: bool = Field(False, description="Keep the objects that it owns, like --cascade=orphan.")
    force: bool = Field(False, description="Remove a pod at once, such as one that is stuck in Terminating.")
    wait_ready_seconds: WaitReadySeconds = None


class PatchArguments(ObjectArguments):
    patch: dict[str, Any] | list[dict[str, Any]] | str | None = Field(
        None,
        description='The fields to set, such as {"spec": {"replicas": 3}}; null removes one. A list is a JSON patch.',
    )
    type: Literal["strategic", "merge", "json"] | None = Field(
        None, description="By default strategic, which merges containers by name, or merge for a custom resource."
    )
    wait_ready_seconds: WaitReadySeconds = None
    subresource: Literal["status", "resize"] | None = Field(
        None, description="status to patch an object's status, or resize to change a running pod's resources."
    )
    to_revision: Literal["previous"] | int | None = Field(
        None, description="Instead of a patch: roll a workload back, like kubectl rollout undo."
    )

    @model_validator(mode="after")
    def _require_one_source(self) -> Self:
        if (self.patch is None) == (self.to_revision is None):
            raise ValueError("give either patch or to_revision")
        if self.to_revision is not None and (self.type or self.subresource):
            raise ValueError("to_revision takes no type and no subresource")
        return self

    def sets_state(self) -> bool:
        """Whether a second run would change nothing. A second rollback to the previous revision reverses the first."""
        if self.to_revision is not None:
            return self.to_revision != "previous"
        return not self.shifts_items()

    def body(self) -> Any:
        documents = read_documents(self.patch) if isinstance(self.patch, str) else [checked_copy(self.patch)]
        body = documents[0] if len(documents) == 1 else None
        if isinstance(body, list) and self.type in (None, "json"):
            if all(isinstance(each, dict) and isinstance(each.get("path"), str) for each in body):
                return body
        elif isinstance(body, dict) and self.type != "json" and isinstance(body.get("metadata", {}), dict):
            return body
        raise Rejected(
            "invalid_patch",
            "A JSON patch is one list of operations with op and path. Any other patch is one mapping of fields.",
        )

    def resource_version(self) -> str:
        """Return the version that the patch was made from, if it says."""
        return "" if self.patch is None else _resource_version(self.body())

    def shifts_items(self) -> bool:
        """Whether it adds or removes a list item by position, so that a second run would change the list again."""
        try:
            body = self.body()
        except Rejected:  # the preview reports the cause
            return True
        operations = body if isinstance(body, list) else ()
        moves = (each for each in operations if each.get("op") not in ("replace", "test"))
        return any(re.search(r"/(-|[0-9]+)( |$)", f"{each['path']} {each.get('from')}") for each in moves)


def split_manifest(args: ApplyArguments) -> list[ApplyArguments]:
    """Return one call for each object. An unreadable manifest stays whole, so that its preview reports the cause."""
    try:
        objects = args.objects()
    except Rejected:
        return [args]
    if len(objects) == 1:
        return [args]
    texts = (json.dumps(each, ensure_ascii=False) for each in objects)
    parts = zip(texts, args.resource_versions(), strict=True)
    return [args.model_copy(update={"manifest": text, "read_version": version}) for text, version in parts]


def _resource_version(document: Any) -> str:
    return str(dig(document, "metadata", "resourceVersion") or "")[:_VERSION_CHARS_MAX]


def _items(documents: list[Any]) -> Iterator[Any]:
    for document in documents:
        is_list = isinstance(document, dict) and str(document.get("kind")).endswith("List") and "items" in document
        if is_list and isinstance(document["items"], list | None):
            yield from _items(document["items"] or [])
        else:
            yield document


def _checked(item: Any, number: int) -> Object:
    def invalid(problem: str) -> Rejected:
        return Rejected("invalid_manifest", f"Object {number} of the manifest {problem}.")

    if not isinstance(item, dict):
        raise invalid("is not a mapping with apiVersion, kind and metadata")
    for field in ("apiVersion", "kind"):
        if not (isinstance(item.get(field), str) and item[field]):
            raise invalid(f"has no {field}")
    metadata = item.get("metadata")
    if not isinstance(metadata, dict):
        raise invalid("has no metadata")
    for field in ("name", "generateName", "namespace"):
        if not isinstance(metadata.get(field), str | None):
            raise invalid(f"has a number or boolean as metadata.{field}. Put it in quotes")
    if not (metadata.get("name") or metadata.get("generateName")):
        raise invalid("has no metadata.name")
    metadata = {key: value for key, value in metadata.items() if key not in SERVER_METADATA}
    if isinstance(annotations := metadata.get("annotations"), dict) and annotations.keys() & _COUNTERS:
        metadata["annotations"] = {key: text for key, text in annotations.items() if key not in _COUNTERS}
    return item | {"metadata": metadata}
