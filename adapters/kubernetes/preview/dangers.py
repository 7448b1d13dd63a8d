"""Names what is dangerous in an object's new content, in phrases for the summary at the top of the page."""

from collections.abc import Iterable, Iterator
from itertools import islice, product
from typing import Any, Final

from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import NAMESPACE
from adapters.kubernetes.objects.list_items import ItemDiff
from adapters.kubernetes.objects.name_lists import list_first
from remit import plural

NAMES_MAX: Final = 4
RIGHTS_PER_RULE_MAX: Final = 2_000
"""A rule with more combinations of verbs and resources counts as wider."""
_HOST_NAMESPACES: Final = {"hostNetwork": "network", "hostPID": "processes", "hostIPC": "shared memory"}
_CONTAINER_LISTS: Final = {"containers": "container", "initContainers": "init container"}
_HOOKS: Final = {"helm.sh/hook": "a Helm hook", "argocd.argoproj.io/hook": "an Argo CD hook"}
_POD_SECURITY: Final = "pod-security.kubernetes.io/enforce"
_POD_SECURITY_LEVELS: Final = ("privileged", "baseline", "restricted")
_RULE_PARTS: Final = ("verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs")


def content_dangers(draft: Draft) -> list[str]:
    """Return a phrase for each danger that the write adds, the gravest first."""
    if draft.new is None:
        return []
    old = draft.old or {}
    new = draft.new
    dangers = []
    if dig(new, "spec", "replicas") == 0 and dig(old, "spec", "replicas"):
        dangers.append("scales to zero replicas, which stops all its pods")
    dangers += _wider_access(old, new, draft.address.kind.label)
    dangers += _pod_changes(old, new)
    dangers += _other_accounts(old, new)
    annotations = dig(new, "metadata", "annotations") or {}
    for key in (key for key in _HOOKS if key in annotations and not old):
        dangers.append(f"creates {_HOOKS[key]} ({annotations[key]}) now, as an ordinary object")
    return list(dict.fromkeys(dangers))


def grants_access(draft: Draft) -> bool:
    """Whether the write adds privileges or rights. An undo does not take back what was done with them."""
    if draft.new is None:
        return False
    old = draft.old or {}
    return bool(_wider_access(old, draft.new, draft.address.kind.label) or any(_other_accounts(old, draft.new)))


def _wider_access(old: Object, new: Object, label: str) -> list[str]:
    held = set(_privileges(old))
    dangers = [each for each in _privileges(new) if each not in held]
    if label in ("Role", "ClusterRole"):
        dangers += _wider_role(old, new)
    if label in ("RoleBinding", "ClusterRoleBinding"):
        dangers += _wider_binding(old, new)
    if label == NAMESPACE and _pod_security_rank(new) < _pod_security_rank(old):
        dangers.append("lowers the namespace's Pod Security level")
    return dangers


def removals(diff: ItemDiff) -> list[str]:
    """Return phrases for the list items and the other fields that a write removes."""
    phrases = []
    for path in dict.fromkeys(each.path for each in diff.removed_items):
        labels = [each.label for each in diff.removed_items if each.path == path]
        phrases.append(f"removes {len(labels)} {plural('item', len(labels))} from {path}: {_some(labels)}")
    if count := diff.removed_fields:
        phrases.append(f"removes {count} {plural('field', count)}")
    return phrases


def _pod_specs(value: Any, path: str = "") -> Iterator[tuple[str, Object]]:
    """Find pod specifications by their form, so that those in custom resources count too."""
    if isinstance(value, dict):
        if any(isinstance(value.get(key), list) for key in _CONTAINER_LISTS):
            yield path, value
        for key in (key for key in value if key != "status"):
            yield from _pod_specs(value[key], f"{path}.{key}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _pod_specs(item, f"{path}[{dig(item, 'name') or index}]")


def _mappings(value: Any, *keys: str) -> list[Object]:
    """A custom resource can have any type in a field with a familiar name."""
    items = dig(value, *keys)
    return [item for item in items if isinstance(item, dict)] if isinstance(items, list) else []


def _privileges(content: Object) -> Iterator[str]:
    if path := dig(content, "spec", "hostPath", "path"):
        yield f"exposes the node's path {path}"
    for _, pod in _pod_specs(content):
        for container in (each for key in _CONTAINER_LISTS for each in _mappings(pod, key)):
            yield from _container_privileges(container, pod)
        for volume in _mappings(pod, "volumes"):
            if path := dig(volume, "hostPath", "path"):
                yield f"mounts the node's path {path}"
        yield from (f"shares the node's {what}" for key, what in _HOST_NAMESPACES.items() if pod.get(key) is True)


def _container_privileges(container: Object, pod: Object) -> Iterator[str]:
    name = container.get("name")
    user = dig(container, "securityContext", "runAsUser")
    if dig(container, "securityContext", "privileged") is True:
        yield f"runs container {name} privileged, with full access to its node"
    if user == 0 or (user is None and dig(pod, "securityContext", "runAsUser") == 0):
        yield f"runs container {name} as root"
    added = dig(container, "securityContext", "capabilities", "add")
    for capability in added if isinstance(added, list) else ():
        if capability != "NET_BIND_SERVICE":  # even the restricted Pod Security level allows this one
            yield f"gives container {name} the capability {capability}"


def _pod_changes(old: Object, new: Object) -> Iterator[str]:
    earlier = dict(_pod_specs(old))
    for path, pod in _pod_specs(new):
        if path not in earlier:
            continue
        for key, noun in _CONTAINER_LISTS.items():
            before = [str(each.get("name")) for each in _mappings(earlier[path], key)]
            after = [str(each.get("name")) for each in _mappings(pod, key)]
            kept = [name for name in before if name in after]
            beside = f" beside {_some(kept)}" if kept else ""
            yield from (f"adds the {noun} {name}{beside}" for name in after if name not in before)
            yield from (f"removes the {noun} {name}" for name in before if name not in after)


def _other_accounts(old: Object, new: Object) -> Iterator[str]:
    earlier = dict(_pod_specs(old))
    for path, pod in _pod_specs(new):
        account = pod.get("serviceAccountName") or "default"
        if path in earlier and account != (earlier[path].get("serviceAccountName") or "default"):
            yield f"runs its pods with the rights of ServiceAccount {account}"


def _pod_security_rank(namespace: Object) -> int:
    level = dig(namespace, "metadata", "labels", _POD_SECURITY)
    return _POD_SECURITY_LEVELS.index(level) if level in _POD_SECURITY_LEVELS else 0


def _wider_role(old: Object, new: Object) -> Iterator[str]:
    added: dict[str, list[str]] = {}
    held = old.get("rules") or []
    for rule in (rule for rule in new.get("rules") or () if rule not in held):
        rights = product(*(rule.get(part) or [None] for part in _RULE_PARTS))
        for number, right in enumerate(islice(rights, RIGHTS_PER_RULE_MAX), start=1):
            if number == RIGHTS_PER_RULE_MAX or not any(_covers(each, right) for each in held):
                verb, group, resource, name, url = right
                target = url or _describe_resource(group, resource, name)
                added.setdefault(target, []).append("all verbs" if verb == "*" else verb)
    if added:
        gravest = sorted(added, key=lambda target: not target.startswith(("all ", "secrets", "pods/exec")))
        described = (f"{'/'.join(dict.fromkeys(added[target]))} on {target}" for target in gravest)
        yield f"widens RBAC: allows {_some(described)}"
    if new.get("aggregationRule") not in (None, old.get("aggregationRule")):
        yield "widens RBAC: takes on the rules of the roles that it selects"
    for key, value in (dig(new, "metadata", "labels") or {}).items():
        if "aggregate-to-" in key and (added or dig(old, "metadata", "labels", key) != value):
            yield f"widens RBAC: adds its rules to the role {key.partition('aggregate-to-')[2]}"


def _covers(rule: Object, right: tuple[Any, ...]) -> bool:
    for part, value in zip(_RULE_PARTS, right, strict=True):
        allowed = rule.get(part) or [None]
        is_any = allowed == [None] if part == "resourceNames" else "*" in allowed
        if not (is_any or value in allowed):
            return False
    return True


def _describe_resource(group: str, resource: str, name: str | None) -> str:
    text = "all resources" if resource == "*" else resource
    if group not in ("", "*"):
        text += f" of {group}"
    return f"{text} named {name}" if name else text


def _wider_binding(old: Object, new: Object) -> Iterator[str]:
    added = [each for each in _mappings(new, "subjects") if each not in _mappings(old, "subjects")]
    names = ("/".join(filter(None, (each.get("namespace"), each.get("name")))) for each in added)
    subjects = [f"{each.get('kind')} {name}" for each, name in zip(added, names, strict=True)]
    if subjects:
        role = f"{dig(new, 'roleRef', 'kind')} {dig(new, 'roleRef', 'name')}"
        yield f"widens RBAC: grants {role} to {_some(subjects)}"


def _some(names: Iterable[str]) -> str:
    return list_first(list(names), NAMES_MAX)
