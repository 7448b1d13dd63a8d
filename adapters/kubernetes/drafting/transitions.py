"""Recognizes changes that the cluster accepts in one direction only.

A dry run always starts from the stored object, so the undo of a change cannot be tried before the change is made.
"""

import re
from collections.abc import Iterator
from decimal import Decimal
from functools import partial
from itertools import islice
from typing import Any, Final, NamedTuple

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.refusals import refusal
from adapters.kubernetes.connection.requests import Request, Verb, replacement
from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.drafting.dropped_fields import quantity
from adapters.kubernetes.drafting.dry_runs import dry_run_on_latest
from adapters.kubernetes.drafting.merge_rules import published_schemas, schema_of
from adapters.kubernetes.objects.content import recreatable, visible
from adapters.kubernetes.objects.fields import MISSING, Object, child_path, dig
from adapters.kubernetes.objects.kinds import Address, Kind
from adapters.kubernetes.objects.label_selectors import selects
from remit import Rejected, Unavailable

PROBES_MAX: Final = 5
_POLICIES: Final = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
_BINDINGS: Final = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
_STORAGE: Final = re.compile(r"storage|volume|disk|persist|pvc|claim", re.IGNORECASE)
_SIZE: Final = re.compile(r"(size|storage|capacity|space)(_?(in)?[GMT]i?B?)?$", re.IGNORECASE)
_TEMPORARY: Final = re.compile(r"ephemeral|emptyDir", re.IGNORECASE)
_NUMBER: Final = re.compile(r"(\d{1,18})")


class _Edit(NamedTuple):
    keys: tuple[str | int, ...]
    before: Any
    after: Any

    @property
    def path(self) -> str:
        path = ""
        for key in self.keys:
            path = f"{path}[{key}]" if isinstance(key, int) else child_path(path, key)
        return path

    @property
    def names(self) -> list[str]:
        return [key for key in self.keys if isinstance(key, str)]

    @property
    def is_replacement(self) -> bool:
        return self.before is not MISSING and self.after is not MISSING


async def why_one_way(api: Api, draft: Draft) -> str:
    """Return a sentence if the cluster is likely to refuse the way back from a change."""
    if draft.old is None or draft.shown is None:
        return ""
    address = draft.address
    edits = list(_edits(draft.old, draft.shown))
    if address.kind.is_built_in:
        return await _why_policy_refuses(api, address, edits)
    if grown := next(filter(_grows_storage, edits), None):
        return f"Volumes cannot shrink, so {grown.path} cannot return to its current value."
    return (
        await _why_schema_refuses(api, address.kind, edits)
        or await _why_probe_is_refused(api, address, edits)
        or await _why_policy_refuses(api, address, edits)
    )


def _edits(before: Any, after: Any, keys: tuple[str | int, ...] = ()) -> Iterator[_Edit]:
    """Yield the changed values, and also each mapping that is added or removed as a whole."""
    if before == after:
        return
    present = [each for each in (before, after) if each is not MISSING]
    if all(isinstance(each, dict) for each in present):
        if len(present) == 1:
            yield _Edit(keys, before, after)
        old: dict[str, Any]
        new: dict[str, Any]
        old, new = ({} if each is MISSING else each for each in (before, after))
        for key in old | new:
            yield from _edits(old.get(key, MISSING), new.get(key, MISSING), (*keys, key))
    elif isinstance(before, list) and isinstance(after, list):
        if len(before) != len(after):
            yield _Edit(keys, before, after)
        named = {str(dig(item, "name")): item for item in after if dig(item, "name")}
        for index, item in enumerate(before):
            by_position = after[index] if len(before) == len(after) else item
            yield from _edits(item, named.get(str(dig(item, "name")), by_position), (*keys, index))
    else:
        yield _Edit(keys, before, after)


def _grows_storage(edit: _Edit) -> bool:
    path = ".".join(edit.names)
    if edit.names[0] != "spec" or _TEMPORARY.search(path) or not (_STORAGE.search(path) and _SIZE.search(path)):
        return False
    before, after = quantity(edit.before), quantity(edit.after)
    return before is not None and after is not None and after > before


async def _why_schema_refuses(api: Api, kind: Kind, edits: list[_Edit]) -> str:
    """Every account may read the published schema, which has the definition's transition rules."""
    try:
        root = schema_of(kind, await published_schemas(api, kind)) or {}
    except Rejected:
        return "Its schema is too large for Remit to check for rules against the undo."
    for edit in edits:
        schema = root
        for depth in range(len(edit.keys) + 1):
            rules = schema.get("x-kubernetes-validations") or ()
            if any(_is_one_way(rule, edit, depth) for rule in rules):
                return f"A rule of its definition compares {edit.path} with the former value, and may refuse the undo."
            schema = _child_schema(schema, edit.keys[depth]) if depth < len(edit.keys) else {}
    return ""


def _child_schema(schema: Object, key: str | int) -> Object:
    found = schema.get("items") if isinstance(key, int) else dig(schema, "properties", key)
    found = found or schema.get("additionalProperties")
    return found if isinstance(found, dict) else {}


def _is_one_way(rule: Object, edit: _Edit, depth: int) -> bool:
    """The cluster skips a field's own transition rule while the field is being added or removed."""
    names = [key for key in edit.keys[depth:] if isinstance(key, str)]
    if depth == len(edit.keys) and not (edit.is_replacement or rule.get("optionalOldSelf")):
        return False
    expression = rule.get("rule", "")
    is_symmetric = re.sub(r"\s", "", expression) in ("self==oldSelf", "oldSelf==self")
    return not is_symmetric and _reads(expression, "oldSelf", names, edit)


def _reads(expression: str, variable: str, names: list[str], edit: _Edit) -> bool:
    """Whether a CEL expression uses the edited field of a variable, or a mapping or list around it."""
    pattern = rf"(has\(\s*)?\b{variable}\b((?:\s*\.\??\w+\b(?!\s*\())*)"
    for found in re.finditer(pattern, expression):
        used = re.findall(r"\w+", found[2])
        is_null_test = re.match(r"\s*[!=]=\s*null\b", expression[found.end() :])
        if not all(name == own or "__" in name for name, own in zip(used, names, strict=False)):
            continue
        if found[1] or is_null_test:  # only its presence is tested
            if len(used) >= len(names) and not edit.is_replacement:
                return True
        else:
            return True
    return False


async def _why_policy_refuses(api: Api, address: Address, edits: list[_Edit]) -> str:
    """Only an account with cluster-wide rights can read admission policies."""
    for policy in dig(await api.read_rules(_POLICIES), "items") or ():
        spec = policy["spec"]
        expressions = [each["expression"] for key in ("variables", "validations") for each in spec.get(key) or ()]
        text = "\n".join(expressions)
        edit = next((each for each in edits if _reads(text, "oldObject", each.names, each)), None)
        if edit and await _is_enforced(api, policy, address):
            name = policy["metadata"]["name"]
            return f"The admission policy {name} compares {edit.path} with the former value, and may refuse the undo."
    return ""


async def _is_enforced(api: Api, policy: Object, address: Address) -> bool:
    """What the account cannot read counts as a match."""
    namespace = address.namespace and await api.read_if_possible(f"/api/v1/namespaces/{address.namespace}")

    def applies(match: Object | None) -> bool:
        rules = dig(match, "resourceRules")
        labels = dig(namespace, "metadata", "labels")
        is_in_namespace = labels is None or selects(dig(match, "namespaceSelector"), labels)
        return is_in_namespace and (not rules or any(_covers(rule, address.kind) for rule in rules))

    if not applies(policy["spec"].get("matchConstraints")):
        return False
    listed = await api.read_rules(_BINDINGS)
    return listed is None or any(
        spec["policyName"] == policy["metadata"]["name"]
        and "Deny" in spec["validationActions"]
        and applies(spec.get("matchResources"))
        for spec in (each["spec"] for each in listed.get("items") or ())
    )


def _covers(rule: Object, kind: Kind) -> bool:
    wanted = {"operations": "UPDATE", "apiGroups": kind.group, "resources": kind.plural}
    return all({value, "*", "*/*"} & set(rule.get(key) or ()) for key, value in wanted.items())


async def _why_probe_is_refused(api: Api, address: Address, edits: list[_Edit]) -> str:
    """Dry-run a step from the stored value in the undo's direction, which also shows what a webhook does.

    A value that a new object may not have either is out of range, and says nothing about the direction.
    """
    live = await api.read(address.path)
    movable = (each for each in edits if each.names[0] != "metadata" and _moved(address, live, each))
    for edit in islice(movable, PROBES_MAX):
        response = await dry_run_on_latest(api, address, partial(_probe, address, edit))
        if response is None or response.status in (200, 201):
            continue
        error = refusal(response)
        if isinstance(error, Unavailable):
            raise error
        content = recreatable(address.kind, _moved(address, live, edit) or {})
        as_new = await Request(Verb.POST, content).dry_run(api, address, None)
        if as_new.status in (200, 201, 409) or refusal(as_new).message != error.message:
            return f"The cluster refuses to move {edit.path} in the direction of an undo."
    return ""


def _probe(address: Address, edit: _Edit, live: Object) -> Request:
    return replacement(address, live, _moved(address, live, edit) or visible(address.kind, live))


def _moved(address: Address, live: Object | None, edit: _Edit) -> Object | None:
    """Return the stored content with the edited field moved against the edit, or None if it has no direction."""
    if live is None:
        return None
    content = visible(address.kind, live)
    holder: Any = content
    try:
        *parents, last = edit.keys
        for key in parents:
            holder = holder[key]
        value = _step_back(holder[last], edit)
        holder[last] = value
    except KeyError, IndexError, TypeError:
        return None
    return None if value is None else content


def _step_back(value: Any, edit: _Edit) -> int | str | None:
    """Numbers, quantities and versions have a direction. For a version it is that of the first number that differs."""
    if all(type(each) is int for each in (value, edit.before, edit.after)):
        return int(value) + (-1 if edit.after > edit.before else 1)
    if not all(isinstance(each, str) for each in (value, edit.before, edit.after)):
        return None
    parts, before, after = (_NUMBER.split(each) for each in (value, edit.before, edit.after))
    index = next((number for number, (old, new) in enumerate(zip(before, after, strict=False)) if old != new), 0)
    old, new = quantity(edit.before), quantity(edit.after)
    if old is None or new is None or before[-1] == after[-1]:
        if index % 2 == 0:
            return None
        old, new = Decimal(before[index]), Decimal(after[index])
    else:
        index = 1
    if index >= len(parts) or (number := int(parts[index]) + (-1 if new > old else 1)) < 0:
        return None
    return "".join([*parts[:index], str(number), *parts[index + 1 :]])
