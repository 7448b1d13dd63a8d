"""Kinds of objects, and the address of one object."""

from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

from adapters.kubernetes.objects.fields import Object, dig

NAMESPACE: Final = "Namespace"
DEFINITION: Final = "CustomResourceDefinition"
_BUILT_IN_GROUPS: Final = frozenset(
    f"{name}.k8s.io"
    for name in (
        *("admissionregistration", "apiextensions", "apiregistration", "authentication", "authorization"),
        *("certificates", "coordination", "discovery", "events", "flowcontrol.apiserver", "internal.apiserver"),
        *("networking", "node", "rbac.authorization", "resource", "scheduling", "storage", "storagemigration"),
    )
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Kind:
    """One version of a kind, as discovery describes it.

    Attributes:
        aliases: Its singular and short names.
        has_status: Its status is a subresource, which writes to the object cannot change.
        is_stored: Kubernetes' own storage code serves it. Other code may ignore a request for a dry run.
    """

    api_version: str
    name: str
    plural: str
    is_namespaced: bool
    aliases: tuple[str, ...] = ()
    verbs: tuple[str, ...] = ("get", "list", "create", "patch", "delete")
    has_status: bool = False
    is_stored: bool = True

    @property
    def group(self) -> str:
        return self.api_version.rpartition("/")[0]

    @property
    def version(self) -> str:
        return self.api_version.rpartition("/")[2]

    @property
    def is_built_in(self) -> bool:
        return is_built_in_group(self.group)

    @property
    def label(self) -> str:
        """Its name on pages and in rules. With its group, a custom resource cannot pass for a built-in kind."""
        return self.name if self.is_built_in else f"{self.name}.{self.group}"

    @property
    def is_secret(self) -> bool:
        return self.label == "Secret"

    def is_called(self, text: str) -> bool:
        """Whether kubectl would accept the text for it, as NAME, NAME.GROUP or NAME.VERSION.GROUP."""
        name, _, suffix = text.lower().partition(".")
        suffixes = ("", self.group, f"{self.version}.{self.group}", self.group or self.version)
        return name in (self.name.lower(), self.plural, *self.aliases) and suffix in suffixes

    def path(self, namespace: str = "") -> str:
        scope = f"/namespaces/{namespace}" if namespace else ""
        return f"{api_path(self.api_version)}{scope}/{self.plural}"


@dataclass(frozen=True, slots=True)
class Address:
    """Where an object is, or would be."""

    kind: Kind
    namespace: str
    name: str

    @property
    def path(self) -> str:
        return f"{self.kind.path(self.namespace)}/{quote(self.name, safe='')}"

    @property
    def full_name(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    def __str__(self) -> str:
        return f"{self.kind.label} {self.full_name}"


def is_built_in_group(group: str) -> bool:
    return "." not in group or group in _BUILT_IN_GROUPS


def api_path(api_version: str) -> str:
    return f"/apis/{api_version}" if "/" in api_version else f"/api/{api_version}"


def discovered_kinds(api_version: str, resources: list[Object]) -> list[Kind]:
    """Return the kinds in a discovery document, without subresources."""
    names = {each["name"] for each in resources}
    return [
        Kind(
            api_version=api_version,
            name=each["kind"],
            plural=each["name"],
            is_namespaced=each["namespaced"],
            aliases=(each.get("singularName") or each["name"], *(each.get("shortNames") or ())),
            verbs=tuple(each.get("verbs") or ()),
            has_status=f"{each['name']}/status" in names,
            is_stored=bool(each.get("storageVersionHash")),
        )
        for each in resources
        if "/" not in each["name"]
    ]


def aggregated_kinds(api_version: str, resources: list[Object]) -> list[Kind]:
    """Return the kinds in aggregated discovery. It does not say how they are stored, so they cannot be written to."""
    return [
        Kind(
            api_version=api_version,
            name=each["responseKind"]["kind"],
            plural=each["resource"],
            is_namespaced=each["scope"] == "Namespaced",
            aliases=(each.get("singularResource") or each["resource"], *(each.get("shortNames") or ())),
            verbs=tuple(each.get("verbs") or ()),
            is_stored=False,
        )
        for each in resources
        if dig(each, "responseKind", "kind")
    ]


def defined_kinds(definition: Object) -> list[Kind]:
    """Return the kinds that a CustomResourceDefinition serves, the stored version first."""
    spec = definition["spec"]
    names = spec["names"]
    return [
        Kind(
            api_version=f"{spec['group']}/{version['name']}",
            name=names["kind"],
            plural=names["plural"],
            is_namespaced=spec["scope"] == "Namespaced",
            aliases=(names.get("singular") or names["plural"], *(names.get("shortNames") or ())),
            has_status=dig(version, "subresources", "status") is not None,
        )
        for version in sorted(spec["versions"], key=lambda version: not version.get("storage"))
        if version.get("served")
    ]
