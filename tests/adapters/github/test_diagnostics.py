"""What `remit doctor` and a status say when GitHub refuses a token."""

import json
from contextlib import aclosing, asynccontextmanager

import pytest

from adapters.github import ArchiveSettings, GitHubRepository
from execution.core.quiescence import Bounds
from execution.ports import Severity
from tests.adapters.raw_server import reply, serving
from tests.system.conformance.beds import carry_out

TOKEN = "canary-token"
READABLE = {
    b"/repos/o/r": reply(200, b'{"permissions": {"push": true}}'),
    b"/repos/o/r/git/ref/heads/main": reply(
        200, b'{"ref": "refs/heads/main", "object": {"type": "commit", "sha": "1"}}'
    ),
}


@asynccontextmanager
async def refusing(status, message, allowed):
    refusal = reply(status, json.dumps({"message": message}).encode())

    async def respond(server, reader, writer):
        while True:
            writer.write(allowed.get((await server.request(reader)).split()[1], refusal))

    async with (
        serving(respond) as server,
        aclosing(GitHubRepository(server.url, TOKEN, ArchiveSettings(owner="o", repo="r"), Bounds())) as repository,
    ):
        yield repository


@pytest.mark.parametrize(
    ("message", "code"),
    [
        ("The 'o' organization forbids access via a token if its lifetime is greater than 366 days.", "not_permitted"),
        ("A policy that is new", "http_403"),
    ],
)
async def test_a_refusal_has_githubs_message_without_the_token(message, code):
    async with refusing(403, f"{message} {TOKEN}", {}) as repository:
        (symptom,) = await repository.probe()
        written = await carry_out(repository.delete_branch(branch="b"))
        read = await repository.observe_deleted(branch="b", commit="1")
    assert symptom.code == written.code == read.code == code
    assert written.message == read.message == f"{message} [redacted]"
    assert read.message in symptom.detail
    assert "GitHub's message" in symptom.fix


@pytest.mark.parametrize(
    ("status", "message", "code"),
    [
        (403, "Resource not accessible by personal access token", "not_permitted"),
        (404, "Not Found", "not_permitted"),
        (422, "Object does not exist", "repository_ready"),
        (502, "Server Error", "repository_ready"),
    ],
)
async def test_the_token_must_be_able_to_write_although_its_owner_can(status, message, code):
    async with refusing(status, message, READABLE) as repository:
        (symptom,) = await repository.probe()
    assert symptom.code == code
    assert ("Contents: read and write" in symptom.fix) == (code == "not_permitted")
    assert ("could not be checked" in symptom.detail) == (status == 502)


@pytest.mark.parametrize(("is_private", "warnings"), [(False, ["repository_public"]), (True, [])])
async def test_a_public_archive_is_a_warning(is_private, warnings):
    described = json.dumps({"permissions": {"push": True}, "private": is_private}).encode()
    async with refusing(422, "Object does not exist", READABLE | {b"/repos/o/r": reply(200, described)}) as repository:
        symptoms = await repository.probe()
    assert [each.code for each in symptoms if each.severity is Severity.WARNING] == warnings
