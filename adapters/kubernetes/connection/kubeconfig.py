"""Reads contexts from kubeconfig files, merged as kubectl merges them. No error quotes a file's content."""

import base64
import json
import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import yaml

from remit import FileError, read_text

FILE_BYTES_MAX: Final = 16 * 1024 * 1024
_SECTIONS: Final = ("cluster", "user", "context")
_EMBEDDED: Final = ("certificate-authority", "client-certificate", "client-key")
_CHECK: Final = "Check it with `kubectl config view`."


class KubeconfigError(Exception):
    def __init__(self, message: str, fix: str = _CHECK) -> None:
        super().__init__(message)
        self.fix = fix


@dataclass(frozen=True, kw_only=True)
class KubeContext:
    """A context with the entries that it names. They embed their certificates, and have no relative path."""

    name: str
    file: Path
    namespace: str
    cluster_name: str
    cluster: dict[str, Any] = field(repr=False)
    user: dict[str, Any] = field(repr=False)

    def as_kubeconfig(self) -> str:
        """Return one line of JSON that has only this context."""
        context = {"cluster": self.cluster_name, "user": self.name, "namespace": self.namespace}
        document = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": self.name,
            "contexts": [{"name": self.name, "context": context}],
            "clusters": [{"name": self.cluster_name, "cluster": self.cluster}],
            "users": [{"name": self.name, "user": self.user}],
        }
        return json.dumps(document, default=str)


class Kubeconfig:
    """The files that KUBECONFIG lists, or else ~/.kube/config. The first file that defines something wins.

    Raises:
        KubeconfigError: None of the files exists, or one is malformed.
    """

    def __init__(self, variable: str) -> None:
        named = [each for each in variable.split(os.pathsep) if each] or ["~/.kube/config"]
        paths = [Path(os.path.abspath(os.path.expanduser(each))) for each in named]
        self.files = [path for path in paths if os.path.exists(path)]
        if not self.files:
            raise KubeconfigError(
                f"There is no kubeconfig at {_listed(paths)}.", "Name it in KUBECONFIG or --kubeconfig."
            )
        self.current = ""
        self._entries: dict[str, dict[str, tuple[dict[str, Any], Path]]] = {section: {} for section in _SECTIONS}
        for file in self.files:
            with _explain_errors(file):
                document = _parse(file)
                self.current = self.current or str(document.get("current-context") or "")
                for section in _SECTIONS:
                    for entry in document.get(f"{section}s") or ():
                        self._entries[section].setdefault(str(entry["name"]), (dict(entry.get(section) or {}), file))

    @property
    def context_names(self) -> list[str]:
        return list(self._entries["context"])

    def context(self, name: str = "") -> KubeContext:
        """Return the named context, or the current one. Raises KubeconfigError."""
        name = name or self.current
        if name not in self._entries["context"]:
            missing = f'no context "{name}"' if name else "no current context"
            fix = f"Choose one with --context: {_listed(self.context_names)}." if self.context_names else _CHECK
            raise KubeconfigError(f"The kubeconfig {_listed(self.files)} has {missing}.", fix)
        context, file = self._entries["context"][name]
        cluster_name = str(context.get("cluster") or "")
        return KubeContext(
            name=name,
            file=file,
            namespace=str(context.get("namespace") or "default"),
            cluster_name=cluster_name,
            cluster=self._entry("cluster", cluster_name, name),
            user=self._entry("user", str(context["user"]), name) if context.get("user") else {},
        )

    def _entry(self, section: str, name: str, context: str) -> dict[str, Any]:
        if name not in self._entries[section]:
            raise KubeconfigError(f'The context "{context}" names the {section} "{name}", which is not defined.')
        entry, file = self._entries[section][name]
        with _explain_errors(file):
            return _self_contained(entry, file.parent)


def server_of(context: KubeContext) -> str:
    """Return the URL of the context's API server. kubectl also accepts one without a scheme."""
    server = str(context.cluster.get("server") or "").rstrip("/")
    return server if "://" in server else f"https://{server}"


def _parse(file: Path) -> Any:
    text = read_text(file, bytes_max=FILE_BYTES_MAX, allow_blank=True)  # kubectl accepts an empty file
    try:
        return json.loads(text)  # JSON may be indented with tabs, which YAML forbids
    except ValueError:
        return yaml.safe_load(text) or {}


def _self_contained(original: dict[str, Any], folder: Path) -> dict[str, Any]:
    entry = {key: value for key, value in original.items() if value}
    for key in _EMBEDDED:
        path = entry.pop(key, None)
        if f"{key}-data" in entry:
            entry[f"{key}-data"] = "".join(entry[f"{key}-data"].split())
        elif path:
            pem = read_text(folder / path, bytes_max=FILE_BYTES_MAX)
            entry[f"{key}-data"] = base64.b64encode(pem.encode()).decode()
    if "tokenFile" in entry:
        token_file = folder / entry["tokenFile"]
        entry["tokenFile"] = str(token_file)
        if token_file.exists() or "token" not in entry:
            entry["token"] = read_text(token_file, bytes_max=FILE_BYTES_MAX).strip()
    if "exec" in entry:
        plugin = entry["exec"]
        command = plugin["command"]
        found = folder / command if os.path.dirname(command) else shutil.which(command)
        entry["exec"] = plugin | {
            "command": os.path.abspath(found) if found else command,
            "args": [str(word) for word in plugin.get("args") or ()],
            "env": [{"name": str(each["name"]), "value": str(each["value"])} for each in plugin.get("env") or ()],
        }
    return entry


@contextmanager
def _explain_errors(file: Path) -> Iterator[None]:
    try:
        yield
    except FileError as error:
        raise KubeconfigError(f"{error}.", error.fix) from None
    except OSError as error:
        raise KubeconfigError(f"Cannot read {error.filename or file}: {error.strerror}.") from None
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        raise KubeconfigError(f"{file} is not valid YAML{f' at line {mark.line + 1}' if mark else ''}.") from None
    except AttributeError, KeyError, TypeError, ValueError, RecursionError:
        raise KubeconfigError(f"{file} does not have the structure of a kubeconfig.") from None


def _listed(items: Sequence[object]) -> str:
    return ", ".join(map(str, items))
