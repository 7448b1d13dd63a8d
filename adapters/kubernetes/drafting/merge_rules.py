"""Reads from the cluster's OpenAPI description how a strategic merge patch treats each field of a built-in kind."""

from dataclasses import dataclass, field
from typing import Final
from weakref import WeakKeyDictionary

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Kind, api_path

_SCHEMAS: Final = WeakKeyDictionary[Api, dict[str, Object]]()


@dataclass(frozen=True)
class MergeRules:
    """The rules for one field. The default is a JSON merge patch, which merges mappings and replaces lists."""

    schema: Object = field(default_factory=dict)
    schemas: Object = field(default_factory=dict, repr=False)

    @property
    def merges_items(self) -> bool:
        return "merge" in self._strategies

    @property
    def item_key(self) -> str:
        """The field that identifies a list's items. It is empty for a list of plain values."""
        return str(self.schema.get("x-kubernetes-patch-merge-key", ""))

    @property
    def has_alternatives(self) -> bool:
        """Whether a manifest's keys replace all others, as with a volume's source or a Deployment's strategy."""
        return "retainKeys" in self._strategies

    @property
    def has_merged_lists(self) -> bool:
        return any(self.child(key).merges_items for key in self._type.get("properties", ()))

    def child(self, key: str) -> MergeRules:
        return MergeRules(dig(self._type, "properties", key) or {}, self.schemas)

    def item(self) -> MergeRules:
        strategy = {"x-kubernetes-patch-strategy": "retainKeys"} if self.has_alternatives else {}
        return MergeRules(self.schema.get("items", {}) | strategy, self.schemas)

    @property
    def _strategies(self) -> list[str]:
        return str(self.schema.get("x-kubernetes-patch-strategy", "")).split(",")

    @property
    def _type(self) -> Object:
        [inner, *_] = self.schema.get("allOf") or [self.schema]
        found: Object = self.schemas.get(inner.get("$ref", "").rpartition("/")[2], inner)
        return found


async def merge_rules(api: Api, kind: Kind) -> MergeRules | None:
    """Return the rules for a kind, or None if the cluster does not describe it."""
    if not kind.is_built_in:
        return MergeRules()
    known = _SCHEMAS.setdefault(api, {})
    if not known.get(kind.api_version):
        known[kind.api_version] = await published_schemas(api, kind)
    schemas = known[kind.api_version]
    schema = schema_of(kind, schemas)
    return None if schema is None else MergeRules(schema, schemas)


async def published_schemas(api: Api, kind: Kind) -> Object:
    """Return by name the schemas of the kind's API version."""
    document = await api.read_rules(f"/openapi/v3{api_path(kind.api_version)}")
    return dig(document, "components", "schemas") or {}


def schema_of(kind: Kind, schemas: Object) -> Object | None:
    name = {"group": kind.group, "version": kind.version, "kind": kind.name}
    return next((each for each in schemas.values() if name in each.get("x-kubernetes-group-version-kind", ())), None)
