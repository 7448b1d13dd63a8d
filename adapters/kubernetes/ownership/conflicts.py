"""Finds objects in which Remit owns fields that another tool deploys, and gives the command that frees them.

Release 0.4.0 left every changed object so. Today it happens only if the cluster refuses a handover.
"""

import json
import shlex
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.parallel import in_parallel
from adapters.kubernetes.drafting.deployers import is_applied_by_others, is_remit
from adapters.kubernetes.drafting.drafts import RESTORED_BY
from adapters.kubernetes.objects.fields import Object
from adapters.kubernetes.objects.kinds import Address, Kind
from adapters.kubernetes.objects.managed_fields import Owner, entries_of, owned_paths, path_text, with_paths
from adapters.kubernetes.objects.name_lists import and_more
from adapters.kubernetes.ownership.handover import UNUSED_FIELD
from adapters.kubernetes.preview.dependents import list_metadata
from adapters.kubernetes.settings import ALL_NAMESPACES
from remit import Rejected

CODE: Final = "fields_owned_by_remit"
OBJECTS_MAX: Final = 50


async def find_conflicts(api: Api) -> list[Rejected]:
    """Return a warning for each such object among those that agents may use and the account may list."""
    discovered = await api.discover()
    kinds: dict[str, Kind] = {}
    for kind in discovered.kinds:
        is_allowed = kind.is_namespaced or api.settings.cluster_wide
        if is_allowed and {"list", "patch"} <= set(kind.verbs) and kind.label != "Event":
            kinds.setdefault(kind.label, kind)
    namespaces = ("",) if ALL_NAMESPACES in api.settings.namespaces else api.settings.namespaces
    places = [(kind, each) for kind in kinds.values() for each in (namespaces if kind.is_namespaced else ("",))]
    lists = await in_parallel(lambda place: list_metadata(api, *place), places)
    warnings = [
        Rejected(CODE, message)
        for (kind, _), (items, _) in zip(places, lists, strict=True)
        for stored in items
        if (message := _describe_conflict(api, kind, stored))
    ]
    if len(warnings) > OBJECTS_MAX:
        more = f"{len(warnings) - OBJECTS_MAX} more objects need this repair. Repair the others, and check again."
        warnings[OBJECTS_MAX:] = [Rejected(CODE, more)]
    return warnings


def _describe_conflict(api: Api, kind: Kind, stored: Object) -> str:
    entries = entries_of(stored)
    owned = owned_paths(entries)
    held = {
        index: paths
        for index, entry in enumerate(entries)
        if is_remit(entry.get("manager", ""))
        and entry.get("subresource") != "status"
        and (paths := owned[Owner.of(entry)] - {UNUSED_FIELD})
    }
    # After an undone deletion, nothing shows any more which tool deployed the object.
    is_restored = any(entries[index]["manager"].startswith(RESTORED_BY) for index in held)
    if not held or not (is_restored or is_applied_by_others(stored)):
        return ""
    metadata = stored["metadata"]
    address = Address(kind, metadata.get("namespace", ""), metadata["name"])
    first, *others = sorted({path_text(path) for paths in held.values() for path in paths})
    fields = first[:120] + and_more(len(others), "fields")
    return (
        f"Remit owns {fields} of {address}, so a Helm 4 upgrade or another server-side apply may fail there. "
        f"This frees them and changes no value: {_repair_command(api, address, entries, list(held))}"
    )


def _repair_command(api: Api, address: Address, entries: list[Object], indexes: list[int]) -> str:
    """The entries stay with one unused field, as after a handover. The tests fail if they have moved since."""
    unused = with_paths({}, [UNUSED_FIELD])["fieldsV1"]
    operations: list[Object] = []
    for index in indexes:
        pointer = f"/metadata/managedFields/{index}"
        operations.append({"op": "test", "path": f"{pointer}/manager", "value": entries[index]["manager"]})
        operations.append({"op": "replace", "path": f"{pointer}/fieldsV1", "value": unused})
    command = ["kubectl", "patch", f"{address.kind.plural}.{address.kind.group}".rstrip("."), address.name]
    if address.namespace:
        command += ["--namespace", address.namespace]
    if api.settings.context:
        command += ["--context", api.settings.context]
    return shlex.join([*command, "--type=json", "--patch", json.dumps(operations, separators=(",", ":"))])
