"""Computes Git objects and their hashes before anything is sent. No I/O.

An object's name is the SHA-1 of its content, so storing it again is harmless and a commit's hash is known in advance.
The formats are described in "Git Internals - Git Objects".
"""

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

FILE_MODE: Final = "100644"
TREE_MODE: Final = "040000"
MARKER_TRAILER: Final = "Remit-Marker"
ARTIFACT_TRAILER: Final = "Remit-Artifact"


@dataclass(frozen=True, slots=True, kw_only=True)
class TreeEntry:
    """A tree entry. `mode` is six octal digits, as in the REST API."""

    name: str
    mode: str
    sha: str

    @property
    def is_tree(self) -> bool:
        return self.mode == TREE_MODE


@dataclass(frozen=True, slots=True, kw_only=True)
class CommitAuthor:
    """A commit's author."""

    name: str
    email: str

    def line(self, at_s: int) -> str:
        return f"{self.name} <{self.email}> {at_s} +0000"

    def fields(self, at_s: int) -> dict[str, str]:
        """Return the identity in REST API form."""
        date = datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        return {"name": self.name, "email": self.email, "date": date}


@dataclass(frozen=True, slots=True, kw_only=True)
class Commit:
    """A commit with one parent, author and committer the same."""

    tree: str
    parent: str
    identity: CommitAuthor
    at_s: int
    message: str

    def possible_shas(self) -> tuple[str, ...]:
        """Return the possible SHAs: a server may store the message as given or add a final newline."""
        return tuple(object_sha("commit", self._serialize_with_ending(end)) for end in ("", "\n"))

    def _serialize_with_ending(self, end: str) -> bytes:
        signed = self.identity.line(self.at_s)
        head = f"tree {self.tree}\nparent {self.parent}\nauthor {signed}\ncommitter {signed}\n\n"
        return (head + self.message + end).encode()


def object_sha(kind: str, body: bytes) -> str:
    """Return the SHA of a blob, tree or commit."""
    return hashlib.sha1(b"%b %d\0" % (kind.encode(), len(body)) + body, usedforsecurity=False).hexdigest()


def blob_sha(content: str) -> str:
    return object_sha("blob", content.encode())


def tree_body(entries: Iterable[TreeEntry]) -> bytes:
    """Serialize a tree. Entries sort by name, with an implied slash after folder names."""
    ordered = sorted(entries, key=lambda entry: entry.name.encode() + (b"/" if entry.is_tree else b""))
    lines = (b"%b %b\0" % (e.mode.lstrip("0").encode(), e.name.encode()) + bytes.fromhex(e.sha) for e in ordered)
    return b"".join(lines)


def parent_folders(paths: Iterable[str]) -> tuple[str, ...]:
    """Every folder that leads to one of these files, the outermost (the root, "") first."""
    found = {""}
    for path in paths:
        parts = path.split("/")[:-1]
        found |= {"/".join(parts[: n + 1]) for n in range(len(parts))}
    return tuple(sorted(found, key=lambda folder: (folder.count("/") + bool(folder), folder)))


def tree_sha_with_files(folders: Mapping[str, Iterable[TreeEntry]], files: Mapping[str, str]) -> str:
    """Return the root tree's SHA after adding these files (path → content) to the given folders."""
    made: dict[str, dict[str, TreeEntry]] = {
        folder: {entry.name: entry for entry in folders.get(folder, ())} for folder in parent_folders(files)
    }
    for path, content in files.items():
        folder, _, name = path.rpartition("/")
        made[folder][name] = TreeEntry(name=name, mode=FILE_MODE, sha=blob_sha(content))
    for folder in sorted(made, key=lambda each: -each.count("/") - bool(each)):
        sha = object_sha("tree", tree_body(made[folder].values()))
        if not folder:
            return sha
        above, _, name = folder.rpartition("/")
        made[above][name] = TreeEntry(name=name, mode=TREE_MODE, sha=sha)
    raise AssertionError("the root is a folder too")


def commit_message(subject: str, marker: str, artifact_hash: str) -> str:
    """Build a commit message with our trailers and no final newline (see `Commit.possible_shas`)."""
    return f"{subject}\n\n{MARKER_TRAILER}: {marker}\n{ARTIFACT_TRAILER}: sha256:{artifact_hash}"


def marker_in_commit(message: str) -> str:
    """The marker in a commit's trailers (its last paragraph); empty when there is none."""
    trailers = message.rstrip().rpartition("\n\n")[2].splitlines()
    found = [line.removeprefix(f"{MARKER_TRAILER}: ") for line in trailers if line.startswith(f"{MARKER_TRAILER}: ")]
    return found[0].strip() if len(found) == 1 else ""
