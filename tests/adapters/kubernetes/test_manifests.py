"""Manifests are read as kubectl reads them, within limits."""

import json

import pytest

from adapters.kubernetes.drafting.arguments import ApplyArguments, split_manifest
from execution.intents.model import Rejected

HEAD = "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: one}\n"
WORDS = """y Y yes No oN OFF n true ~ null Null 0644 0o17 08 0x1F 0b11 1_000 +12 -0 1.0 1.50 1e3 .5 1. 12:30 1.2.3 _1
2024-01-02 2024-01-02T03:04:05Z = 0. 1e400 0x 9223372036854775807 "yes" '010' é😀"""
TAGGED = ["!!str 5", "!!int '5'", "!!float 1", "!!binary aGk="]
SCALARS = [*WORDS.split(), *TAGGED, "", "|\n      a\n      b", ">-\n      a\n      b"]
AWKWARD = (
    f"\ufeff# comment\n---\n---\n{HEAD}spec:\n  values:\n"
    + "".join(f"    - {scalar}\n" for scalar in SCALARS)
    + "  keys: {N: 1, on: 2, 010: 3, 1.50: 4, 2024-01-02: 5, 'y': 6}\n"
    + "  twice: {a: 1, a: 2}\n  base: &base {a: 1, b: 1}\n  other: &other {b: 2, c: 2}\n"
    + "  merged: {a: 0, <<: [*base, *other], c: 3}\n...\n---\n# nothing\n"
).replace("\n", "\r\n")


def objects(text):
    return ApplyArguments(manifest=text).objects()


def test_awkward_yaml_is_read_like_kubectl(cluster):
    printed = cluster.kubectl("create", "--dry-run=client", "--validate=false", "-ojson", "-f", "-", stdin=AWKWARD)
    [found] = objects(AWKWARD)
    assert json.dumps(found["spec"], sort_keys=True) == json.dumps(json.loads(printed.stdout)["spec"], sort_keys=True)


def test_lists_documents_and_json_are_split_into_calls():
    [one] = objects(HEAD)
    listed = {"apiVersion": "v1", "kind": "List", "items": [one, one]}
    for text in (f"{HEAD}---\n{HEAD}", json.dumps(listed, indent="\t"), f"{json.dumps(one)}\n{json.dumps(one)}"):
        parts = split_manifest(ApplyArguments(manifest=text, namespace="shop"))
        assert [(part.body(), part.namespace) for part in parts] == [(one, "shop")] * 2


BOMB = "a0: &a0 [x, x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(40))


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("", "invalid_manifest"),
        ("just text", "invalid_manifest"),
        ("kind: Pod\nmetadata: {name: a}", "invalid_manifest"),
        ("apiVersion: v1\nkind: Pod\nmetadata: {name: 012}", "invalid_manifest"),
        (f"{HEAD}a: [", "invalid_yaml"),
        (f"{HEAD}a: .inf", "invalid_yaml"),
        (f"{HEAD}a: \x00", "invalid_yaml"),
        (f"{HEAD}a: &a [*a]", "invalid_yaml"),
        (f"{HEAD}~: 1", "invalid_yaml"),
        (HEAD + BOMB, "too_large"),
        (f"{HEAD}a: {'[' * 100 + ']' * 100}", "too_large"),
        ("[" * 100_000, "too_large"),
        (f"{HEAD}a: {'x' * 2**20}", "too_large"),
    ],
    ids=lambda value: repr(value[-20:]),
)
def test_an_unreadable_manifest_is_refused(text, code):
    with pytest.raises(Rejected) as refused:
        objects(text)
    assert refused.value.code == code
