"""A small server and API of notes, and what `remit wrap` has written about their pairs."""

import io
import json
import re
import shlex
import sys
import tomllib

import pytest

from tests.testbeds.tools_mcp import Upstream, tool

KEY = {"id": {"type": "integer"}}
NOTE = KEY | {"text": {"type": "string"}}
_KINDS = {
    "[]": {"type": "array"},
    "{}": {"type": "object"},
    "!": {"type": "boolean", "default": False},
    "!!": {"type": "boolean", "default": True},
    "|": {"enum": ["open", "done"]},
}


def table(mode, signature, /, **properties):
    name, *arguments = signature.split()
    properties = {each.rstrip("?"): {"type": "string"} for each in arguments} | properties
    schema = {"properties": properties, "required": [each for each in arguments if not each.endswith("?")]}
    return {"mode": mode, "tool": name, "input_schema": json.dumps(schema)}


def typed(mode, signature):
    """In a signature, a suffix such as `:[]` gives an argument a type other than text."""
    words = [word.partition(":") for word in signature.split()]
    schemas = {name.rstrip("?"): _KINDS[kind] for name, _, kind in words if kind}
    return table(mode, " ".join(name for name, _, _ in words), **schemas) | {"description": ""}


@pytest.fixture
def answer(monkeypatch):
    """Type these lines in a terminal. A further question about a read makes the command fail."""

    def type_lines(*lines):
        terminal = io.StringIO("".join(f"{line}\n" for line in lines))
        terminal.isatty = lambda: True
        monkeypatch.setattr(sys, "stdin", terminal)

    return type_lines


def chosen(desk):
    return {name: each["pair"]["read"] for name, each in tables(desk).items() if "raw" in each.get("pair", ())}


def advised(done, option):
    """Return the arguments of the first printed command that has this option."""
    return shlex.split(re.search(rf"`remit wrap (notes {option} [^`]*) --home", " ".join(done.document["notes"]))[1])


def tables(desk):
    return tomllib.loads((desk.home / "intents/notes.toml").read_text())["tools"]


def paired(desk):
    return {name for name, each in tables(desk).items() if "pair" in each}


def remove_keys(desk, *keys):
    file = desk.home / "intents/notes.toml"
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(line for line in lines if line.partition(" = ")[0] not in keys))


def note_server(tmp_path, *, is_marked=True):
    upstream = Upstream(
        tmp_path / "server",
        tool("get_note", KEY, read_only=is_marked, required=["id"]),
        tool("update_note", NOTE, required=["id"]),
        tool("delete_note", KEY, required=["id"]),
    )
    upstream.answer_with(json.dumps({"id": 1, "title": "Shopping", "text": "Tea"}))
    return upstream


def describe_api(tmp_path, url="https://notes.example"):
    note = {"content": {"application/json": {"schema": {"properties": NOTE}}}}
    text = {"content": {"application/json": {"schema": {"properties": {"text": {}}}}}}
    write = {"requestBody": note, "responses": {"200": note}}
    item = {method: {"operationId": f"{method}_note", **write} for method in ("put", "patch")}
    item |= {"get": {"operationId": "get_note", "responses": {"200": note}}, "delete": {"operationId": "delete_note"}}
    paths = {
        "/notes/": {"post": {"operationId": "create_note", **write}},
        "/notes/{id}/": item,
        "/notes/{id}/text": {"put": {"operationId": "set_text", "requestBody": text}},
        "/notes/{note}/tags/{id}": {"delete": {"operationId": "untag"}},
    }
    (file := tmp_path / "api.json").write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    return "notes", "--openapi", str(file), "--url", url
