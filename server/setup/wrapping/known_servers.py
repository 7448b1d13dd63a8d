"""Recognizes MCP servers for the systems that Remit has a connector for, and pins a Kubernetes server's context."""

import hashlib
import os
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, Final

from server.configuration.loader import SECRET_BYTES_MAX, environment_variable
from server.setup.wrapping.containers import runs_container

KUBECONFIG_SECRET: Final = "kubeconfig_"  # noqa: S105 (the start of a key's name)
_KUBERNETES: Final = frozenset({"kubernetes", "kubectl", "kube", "k8s"})
_DATABASES: Final = frozenset({"postgres", "postgresql", "pg", "sqlite", "sqlite3"})
_ANY_DATABASE: Final = frozenset({"dbhub", "alchemy", "database", "db", "sql"})
"""Such a server may be connected to a database that the connector does not support."""
_OWN_CREDENTIALS: Final = ("KUBECONFIG_YAML", "KUBECONFIG_JSON", "K8S_SERVER")
"""mcp-server-kubernetes prefers these to any file, so its target is fixed already."""
_POSTGRESQL_URL: Final = re.compile(r"postgres(ql)?(\+\w+)?://.*", re.DOTALL)
_URL_PARTS: Final = re.compile(
    r"[\w+]+://(?:([\w.%-]+)(?::[^?]*)?@)?((?:[\w.-]*|\[[\w:]+])(?::\d+)?(?:/[\w.%-]*)?)(\?[^@]*)?"
)
_SQLITE_FILE: Final = re.compile(r"(?:--?[\w-]+=)?(?:sqlite:///?(?=[^/])|sqlite:///)?(.+\.(?:db|sqlite3?))")


@dataclass(frozen=True, kw_only=True)
class KnownServer:
    """What to change about a server. `system` has keys for its table, and `files` their content by variable."""

    command: Sequence[str]
    system: Mapping[str, Any] = field(default_factory=dict)
    files: Mapping[str, str] = field(default_factory=dict, repr=False)
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    notes: Sequence[str] = ()


def recognize(command: Sequence[str], variables: Mapping[str, str]) -> KnownServer:
    """Return the changes and notes for a stdio server. There are none for most."""
    names = {part for name in _package_names(command) for part in name}
    if names & _KUBERNETES:
        return _kubernetes_server(command, variables)
    hint = _database_hint(names, [*command[1:], *variables.values()])
    return KnownServer(command=command, notes=[hint] if hint else [])


def _package_names(command: Sequence[str]) -> Iterator[set[str]]:
    """Yield the words of the first name, such as mcp-server-sqlite, that is a server's. Later ones are its data."""
    words = [part for word in command for part in (word.split() if not os.path.exists(word) else [word])]
    for word in (word for word in words if "://" not in word and "=" not in word and not os.path.isdir(word)):
        for name in reversed(word.lower().split("/")):
            parts = set(re.split(r"[^a-z0-9]+", name))
            if parts & {"mcp", "dbhub"} or name.startswith("server-"):
                is_bare = parts <= {"mcp", "server"}  # as in the image mcp/kubernetes
                yield set(re.split(r"[^a-z0-9]+", word.lower())) if is_bare and not os.path.exists(word) else parts
                return


def _database_hint(names: set[str], texts: Sequence[str]) -> str:
    urls = [found for text in texts if (found := _POSTGRESQL_URL.search(text))]
    files = [found[1] for text in texts if (found := _SQLITE_FILE.fullmatch(text)) and os.path.isfile(found[1])]
    if not (names & _DATABASES or (names & _ANY_DATABASE and (urls or files))):
        return ""
    if urls:
        location = _without_password(urls[0][0])
    else:
        location = os.path.abspath(files[0]) if files else "FILE" if names & {"sqlite", "sqlite3"} else "URL"
    return (
        "Remit's own database connector shows the exact rows before each write, needs no approval for reads, and "
        f"undoes changes. To use it instead, run `remit wrap database --database {shlex.quote(location)}`."
    )


def _without_password(url: str) -> str:
    """Keep the user, host and database. The query can have a password too, and an ambiguous URL is not shown."""
    found = _URL_PARTS.fullmatch(url)
    if found is None:
        return "URL"
    return f"postgresql://{found[1]}@{found[2]}" if found[1] else f"postgresql://{found[2]}"


def _kubernetes_hint(*options: str) -> str:
    return (
        "This server can give agents the values of Secrets. Remit's own Kubernetes connector hides them, shows exact "
        "diffs and undoes changes. To use it instead, run "
        f"`{shlex.join(['remit', 'wrap', 'cluster', '--kubernetes', *options])}`."
    )


def _kubernetes_server(command: Sequence[str], variables: Mapping[str, str]) -> KnownServer:
    from adapters.kubernetes.connection.kubeconfig import Kubeconfig, KubeconfigError, server_of
    from server.setup.wrapping.kube_context import with_plugin_environment

    def unpinned(*notes: str) -> KnownServer:
        return KnownServer(command=command, notes=[*notes, _kubernetes_hint()])

    follows = "If the server uses the current context, a switch can send an approved call to another cluster."
    if variables.keys() & set(_OWN_CREDENTIALS):
        return unpinned()
    if runs_container(command) or any("--kubeconfig" in word and " " in word.partition("=")[0] for word in command):
        return unpinned(f"Remit cannot give this command its own copy of the kubeconfig. {follows}")
    named = _option(command, "--kubeconfig") or variables.get("KUBECONFIG_PATH") or variables.get("KUBECONFIG")
    chosen = _option(command, "--context") or _option(command, "--kube-context") or variables.get("K8S_CONTEXT", "")
    try:
        context = Kubeconfig(named or environment_variable("KUBECONFIG")).context(chosen)
    except KubeconfigError as error:
        return unpinned(f"{error} {follows}")
    copy = with_plugin_environment(context).as_kubeconfig()
    if len(copy) >= SECRET_BYTES_MAX:
        return unpinned(f"The context is too large to copy. {follows}")
    namespace = variables.get("K8S_NAMESPACE") or context.namespace
    label = f"context {context.name}, default namespace {namespace}"
    # A waiting call refers to the key of its time, so it keeps its target if the server is wrapped again.
    key = KUBECONFIG_SECRET + hashlib.sha256(f"{label} {server_of(context)}".encode()).hexdigest()[:8]
    names = ["KUBECONFIG", *(["KUBECONFIG_PATH"] if "KUBECONFIG_PATH" in variables else [])]
    return KnownServer(
        command=_without_option(command, "--kubeconfig"),
        system={"env_files": dict.fromkeys(names, f"${{secrets.{key}}}"), "label": label},
        files=dict.fromkeys(names, copy),
        secrets={key: copy},
        notes=[
            f"The server gets its own copy of the {label}. It cannot use other contexts.",
            _kubernetes_hint("--context", context.name, "--namespace", namespace),
        ],
    )


def _option(command: Sequence[str], name: str) -> str:
    values = (word.removeprefix(f"{name}=") for before, word in pairwise(command) if _is_value(before, word, name))
    return next(values, "")


def _without_option(command: Sequence[str], name: str) -> list[str]:
    return [word for before, word in pairwise(["", *command]) if word != name and not _is_value(before, word, name)]


def _is_value(before: str, word: str, option: str) -> bool:
    return before == option or word.startswith(f"{option}=")
