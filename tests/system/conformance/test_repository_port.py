"""The port `Repository` over the fake and over an independent emulator, whose branches are counted without it."""

import asyncio
from dataclasses import replace

import pytest

from adapters.github.git_objects import blob_sha
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    Lost,
    Present,
    Receipt,
    Refused,
    Unprepared,
)
from execution.ports import ArchivedFile, Listing, Severity, Symptom
from server.simulation.sandbox.github import EMPTY, READER_TOKEN
from tests.system.conformance.beds import carry_out, fresh_marker
from tests.system.conformance.repositories import (
    BASE,
    FOLDER,
    RepositoryBed,
    archived,
    asking_for,
    fresh_version,
)

REFUSED_AS_UNKNOWN = Refused(failure=FailureClass.PERMANENT, code="not_authenticated")


async def test_version_is_archived_as_one_commit_on_a_new_branch_from_the_base(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        assert await repository.observe_archived(version, known_commit=None) == Absent()
        answer = await carry_out(await repository.archive(version))
        assert isinstance(answer, Landed)
        commit = answer.receipt.data["commit_sha"]
        assert answer.receipt == Receipt(
            resource_id=version.branch,
            version=str(commit),
            reference=f"{shelf.url}/{shelf.owner}/{shelf.repo}/tree/{version.branch}",
            data={"commit_sha": commit, "branch": version.branch, "artifact_hash": version.artifact_hash},
        )
        for known in (None, str(commit)):
            seen = await repository.observe_archived(version, known_commit=known)
            assert seen == Present(receipt=answer.receipt)
    assert await shelf.branches(version.branch) == {version.branch: commit}
    stored = await shelf.person("GET", f"/git/commits/{commit}")
    assert [parent["sha"] for parent in stored["parents"]] == [await shelf.base()]
    assert stored["author"]["date"] == stored["committer"]["date"] == "2023-11-14T22:13:20Z"
    assert f"Remit-Marker: {version.marker}" in stored["message"]
    before, after = await shelf.files(await shelf.base()), await shelf.files(str(commit))
    added = {path: name for path, name in after.items() if path not in before}
    assert added == {f"{FOLDER}/{file.path}": blob_sha(file.content) for file in version.files}
    assert before.items() <= after.items()


@pytest.mark.behaviour("incident.46")
async def test_archiving_a_version_twice_keeps_one_commit_and_one_branch(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
        assert await carry_out(await repository.archive(version)) == Lost(code="already_exists")
        assert await repository.observe_archived(version, known_commit=None) == Present(
            receipt=_receipt(shelf, version.branch, commit, version.artifact_hash)
        )
        for _ in range(2):
            assert (await repository.archive(version)).request_digest == (
                await repository.archive(version)
            ).request_digest
    assert await shelf.branches(version.branch) == {version.branch: commit}


def _receipt(shelf: RepositoryBed, branch: str, commit: str, artifact_hash: str) -> Receipt:
    page = f"{shelf.url}/{shelf.owner}/{shelf.repo}/tree/{branch}"
    data = {"commit_sha": commit, "branch": branch, "artifact_hash": artifact_hash}
    return Receipt(resource_id=branch, version=commit, reference=page, data=data)


@pytest.mark.behaviour("archive.once")
async def test_concurrent_archive_requests_create_one_branch(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        prepared = [await repository.archive(version) for _ in range(6)]
        answers = await asyncio.gather(*map(carry_out, prepared))
        landed = [answer for answer in answers if isinstance(answer, Landed)]
        assert len(landed) == 1
        assert all(answer == Lost(code="already_exists") for answer in answers if answer not in landed)
    assert len(await shelf.branches(version.branch)) == 1


async def test_archived_version_is_recognised_after_the_base_branch_advances(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        early = await repository.archive(version)
        await shelf.push(BASE, onto=await shelf.base())
        late = await repository.archive(version)
        assert early.request_digest != late.request_digest
        assert isinstance(await carry_out(early), Landed)
        assert await carry_out(late) == Lost(code="already_exists")
        assert isinstance(await repository.observe_archived(version, known_commit=None), Present)


async def test_one_mebibyte_of_content_is_archived_unchanged(shelf: RepositoryBed) -> None:
    version = fresh_version("é" * 524_288)
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
    kept = await shelf.files(commit)
    assert kept[f"{FOLDER}/{version.files[0].path}"] == blob_sha(version.files[0].content)


async def test_branch_with_an_escaped_name_can_be_found_and_deleted(shelf: RepositoryBed) -> None:
    version = fresh_version()
    version = replace(version, branch=version.branch.replace("article-", "a=2e=2e"))
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
        assert isinstance(await repository.observe_archived(version, known_commit=None), Present)
        assert isinstance(await carry_out(repository.delete_branch(branch=version.branch)), Landed)
        seen = await repository.observe_deleted(branch=version.branch, commit=commit)
        assert isinstance(seen, Present)


@pytest.mark.behaviour("archive.untouched")
async def test_branch_with_a_third_party_push_is_a_conflict_and_is_kept(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
        pushed = await shelf.push(version.branch, onto=commit)
        for known in (None, commit):
            seen = await repository.observe_archived(version, known_commit=known)
            assert isinstance(seen, Foreign)
            assert seen.code == "pushed_to"
        taken = await repository.observe_deleted(branch=version.branch, commit=commit)
        assert isinstance(taken, Foreign)
        assert (taken.code, taken.receipt and taken.receipt.version) == ("pushed_to", pushed)
    assert await shelf.branches(version.branch) == {version.branch: pushed}


@pytest.mark.behaviour("incident.46")
async def test_existing_third_party_branch_is_reported_as_taken(shelf: RepositoryBed) -> None:
    version = fresh_version()
    await shelf.person("POST", "/git/refs", {"ref": f"refs/heads/{version.branch}", "sha": await shelf.base()})
    async with shelf.repository() as repository:
        seen = await repository.observe_archived(version, known_commit=None)
        assert isinstance(seen, Foreign)
        assert seen.code == "branch_taken"
        assert await carry_out(await repository.archive(version)) == Lost(code="already_exists")
    assert await shelf.branches(version.branch) == {version.branch: await shelf.base()}


async def test_marked_commit_with_different_files_is_found_and_lists_the_differences(shelf: RepositoryBed) -> None:
    version = fresh_version()
    other = replace(version, files=(ArchivedFile(path=version.files[0].path, content="other"), *version.files[1:]))
    async with shelf.repository() as repository:
        await archived(repository, version)
        seen = await repository.observe_archived(other, known_commit=None)
        assert isinstance(seen, Present)
        assert (seen.complete, seen.difference) == (False, (f"{FOLDER}/{other.files[0].path}",))


async def test_a_branch_is_deleted_and_deleting_it_again_changes_nothing(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
        standing = await repository.observe_deleted(branch=version.branch, commit=commit)
        assert isinstance(standing, Absent)
        for _ in range(2):
            assert isinstance(await carry_out(repository.delete_branch(branch=version.branch)), Landed)
        gone = await repository.observe_deleted(branch=version.branch, commit=commit)
        assert gone == Present(receipt=Receipt(resource_id=version.branch, data={"status": "deleted"}))
        assert await repository.observe_archived(version, known_commit=commit) == Absent()
    assert await shelf.branches(version.branch) == {}
    assert await shelf.base()


async def test_a_pull_request_is_opened_once_found_again_and_closed(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
        asked = asking_for(version, commit)
        assert await repository.observe_pull_request(asked) == Absent()
        opened = await carry_out(repository.open_pull_request(asked))
        assert isinstance(opened, Landed)
        number = opened.receipt.resource_id
        assert (opened.receipt.version, opened.receipt.data) == (commit, {"state": "open"})
        assert opened.receipt.reference.endswith(f"/{shelf.owner}/{shelf.repo}/pull/{number}")
        assert await repository.observe_pull_request(asked) == Present(receipt=opened.receipt)
        assert await repository.observe_closed(number=number, commit=commit) == Absent(receipt=opened.receipt)
        stored = await shelf.person("GET", f"/pulls/{number}")
        assert (stored["base"]["ref"], stored["head"]["ref"], stored["state"]) == (BASE, version.branch, "open")
        assert "A summary." in stored["body"]
        for _ in range(2):
            assert isinstance(await carry_out(repository.close_pull_request(number=number)), Landed)
        closed = await repository.observe_closed(number=number, commit=commit)
        assert isinstance(closed, Present)
        found = await repository.observe_pull_request(asked)
        assert isinstance(found, Foreign)
        assert found.code == "closed"
    assert (await shelf.person("GET", f"/pulls/{number}"))["state"] == "closed"


async def test_third_party_pull_request_is_reported_as_a_conflict(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
        theirs = await shelf.person("POST", "/pulls", {"title": "mine", "head": version.branch, "base": BASE})
        seen = await repository.observe_pull_request(asking_for(version, commit))
        assert isinstance(seen, Foreign)
        assert (seen.code, seen.receipt and seen.receipt.resource_id) == ("not_ours", str(theirs["number"]))


@pytest.mark.behaviour("incident.66")
async def test_pull_request_with_a_different_head_commit_is_reported_as_a_conflict(shelf: RepositoryBed) -> None:
    version = fresh_version()
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
        asked = asking_for(version, commit)
        opened = await carry_out(repository.open_pull_request(asked))
        assert isinstance(opened, Landed)
        moved = asking_for(version, "0" * 40, marker=asked.marker)
        seen = await repository.observe_pull_request(moved)
        assert isinstance(seen, Foreign)
        closing = await repository.observe_closed(number=opened.receipt.resource_id, commit="0" * 40)
        assert isinstance(closing, Foreign)
        assert (seen.code, closing.code) == ("pushed_to", "pushed_to")


async def test_missing_base_branch_fails_before_any_write(shelf: RepositoryBed) -> None:
    async with shelf.repository(base_branch=f"missing-{fresh_marker()[:8]}") as repository:
        with pytest.raises(Unprepared) as caught:
            await repository.archive(fresh_version())
        assert (caught.value.failure, caught.value.code) == (FailureClass.PERMANENT, "base_branch_missing")
        seen = await repository.observe_archived(fresh_version(), known_commit=None)
        assert seen == CannotTell(code="base_branch_missing")


async def test_missing_repository_makes_lookups_inconclusive(shelf: RepositoryBed) -> None:
    async with shelf.repository(repo=f"missing-{fresh_marker()[:8]}") as repository:
        with pytest.raises(Unprepared) as caught:
            await repository.archive(fresh_version())
        assert (caught.value.failure, caught.value.code) == (FailureClass.PERMANENT, "not_authorised")
        for seen in (
            await repository.observe_archived(fresh_version(), known_commit=None),
            await repository.observe_deleted(branch="remit/x/y/v1", commit="c"),
            await repository.observe_pull_request(asking_for(fresh_version(), "c")),
        ):
            assert isinstance(seen, CannotTell)


async def test_file_at_the_archive_folder_path_fails_before_any_write(shelf: RepositoryBed) -> None:
    """`README.md` stands in every first commit of both."""
    version = fresh_version()
    files = tuple(replace(file, path=file.path) for file in version.files)
    async with shelf.repository() as repository:
        blocked = type(repository)(
            shelf.url, shelf.token, replace(repository._archive, folder="README.md"), shelf.bounds
        )
        with pytest.raises(Unprepared) as caught:
            await blocked.archive(replace(version, files=files))
        assert (caught.value.failure, caught.value.code) == (FailureClass.PERMANENT, "folder_taken")
        await blocked.aclose()


# What the emulator does not do as the real service does is asked of the stand-in alone.


async def test_empty_repository_fails_before_any_write(stand_in: RepositoryBed) -> None:
    async with stand_in.repository(repo=EMPTY) as repository:
        with pytest.raises(Unprepared) as caught:
            await repository.archive(fresh_version())
        assert (caught.value.failure, caught.value.code) == (FailureClass.PERMANENT, "repository_empty")


async def test_wrong_token_fails_permanently_and_makes_lookups_inconclusive(stand_in: RepositoryBed) -> None:
    async with stand_in.repository("wrong") as repository:
        with pytest.raises(Unprepared) as caught:
            await repository.archive(fresh_version())
        assert (caught.value.failure, caught.value.code) == (FailureClass.PERMANENT, "not_authenticated")
        assert await carry_out(repository.delete_branch(branch="remit/x/y/v1")) == REFUSED_AS_UNKNOWN
        seen = await repository.observe_archived(fresh_version(), known_commit=None)
        assert seen == CannotTell(code="not_authenticated")


async def test_read_only_token_cannot_write_and_makes_lookups_inconclusive(stand_in: RepositoryBed) -> None:
    version = fresh_version()
    async with stand_in.repository(READER_TOKEN) as repository:
        assert await repository.observe_archived(version, known_commit=None) == CannotTell(code="not_authorised")
        answer = await carry_out(await repository.archive(version))
        assert answer == Refused(failure=FailureClass.PERMANENT, code="not_permitted")
    assert await stand_in.branches(version.branch) == {}


async def test_duplicate_pull_request_is_an_unknown_outcome_resolved_by_lookup(stand_in: RepositoryBed) -> None:
    version = fresh_version()
    async with stand_in.repository() as repository:
        asked = asking_for(version, await archived(repository, version))
        assert isinstance(await carry_out(repository.open_pull_request(asked)), Landed)
        assert await carry_out(repository.open_pull_request(asked)) == Lost(code="already_exists")
        seen = await repository.observe_pull_request(asked)
        assert isinstance(seen, Present)
        assert seen.rows == 1


async def test_pull_request_from_a_branch_not_yet_visible_is_a_transient_failure(stand_in: RepositoryBed) -> None:
    async with stand_in.repository() as repository:
        answer = await carry_out(repository.open_pull_request(asking_for(fresh_version(), "c")))
        assert answer == Refused(failure=FailureClass.TRANSIENT, code="not_yet_visible")


async def test_deleting_a_branch_closes_its_pull_request(stand_in: RepositoryBed) -> None:
    version = fresh_version()
    async with stand_in.repository() as repository:
        commit = await archived(repository, version)
        opened = await carry_out(repository.open_pull_request(asking_for(version, commit)))
        assert isinstance(opened, Landed)
        await carry_out(repository.delete_branch(branch=version.branch))
        seen = await repository.observe_closed(number=opened.receipt.resource_id, commit=commit)
        assert isinstance(seen, Present)


def problems(symptoms: tuple[Symptom, ...]) -> list[tuple[str, str]]:
    return [(symptom.code, symptom.severity) for symptom in symptoms]


async def test_probe_reports_repository_readiness_without_creating_a_branch(shelf: RepositoryBed) -> None:
    before = await shelf.branches()
    async with shelf.repository() as repository:
        ready, *others = await repository.probe()
        assert {each.code for each in others} <= {"repository_public"}  # as the emulator's is
        assert (ready.code, ready.severity) == ("repository_ready", Severity.FINE)
        assert f"{shelf.owner}/{shelf.repo}" in ready.detail
    async with shelf.repository(base_branch="nowhere") as repository:
        assert problems(await repository.probe()) == [("base_branch_missing", "problem")]
    async with shelf.repository(repo="nowhere") as repository:
        assert problems(await repository.probe()) == [("not_authorised", "problem")]
    assert await shelf.branches() == before


async def test_probe_reports_token_problems_without_revealing_the_token(stand_in: RepositoryBed) -> None:
    for token, code in (("github_pat_canary", "not_authenticated"), (READER_TOKEN, "not_authorised")):
        async with stand_in.repository(token) as repository:
            (symptom,) = await repository.probe()
            assert (symptom.code, symptom.severity, bool(symptom.fix)) == (code, Severity.PROBLEM, True)
            assert token not in repr(symptom)
    async with stand_in.repository(repo=EMPTY) as repository:
        assert problems(await repository.probe()) == [("repository_empty", "problem")]


async def test_listing_returns_only_branches_and_open_pull_requests_with_a_marker(
    shelf: RepositoryBed,
) -> None:
    version, pushed, deleted = fresh_version(), fresh_version(), fresh_version()
    async with shelf.repository() as repository:
        commit = await archived(repository, version)
        request, closed = asking_for(version, commit), asking_for(pushed, await archived(repository, pushed))
        opened, other = [await carry_out(repository.open_pull_request(one)) for one in (request, closed)]
        assert isinstance(opened, Landed)
        assert isinstance(other, Landed)
        assert isinstance(await carry_out(repository.close_pull_request(number=other.receipt.resource_id)), Landed)
        await shelf.push(pushed.branch, onto=closed.commit)
        await archived(repository, deleted)
        assert isinstance(await carry_out(repository.delete_branch(branch=deleted.branch)), Landed)
        listed, some = await repository.marked(2_000), await repository.marked(1)
    assert isinstance(listed, Listing)
    assert isinstance(some, Listing)
    assert (listed.whole, some.whole) == (True, False)
    found = {one.marker: (one.resource_id, one.state) for one in listed.marked}
    assert found[version.marker] == (version.branch, "standing")
    assert found[request.marker] == (f"#{opened.receipt.resource_id}", "open")
    assert not {pushed.marker, closed.marker, deleted.marker} & found.keys()


async def test_pull_requests_are_listed_page_by_page(stand_in: RepositoryBed) -> None:
    async with stand_in.repository() as repository:
        markers = {fresh_marker() for _ in range(120)}
        commit = await archived(repository, fresh_version())
        for marker in markers:
            await stand_in.person("POST", "/git/refs", {"ref": f"refs/heads/other/{marker}", "sha": commit})
            body = {"title": "x", "body": f"<!-- remit-marker: {marker} -->", "head": f"other/{marker}", "base": BASE}
            await stand_in.person("POST", "/pulls", body)
        listed = await repository.marked(2_000)
    assert isinstance(listed, Listing)
    assert listed.whole
    assert markers < {one.marker for one in listed.marked}


async def test_listing_with_a_read_only_token_is_inconclusive(stand_in: RepositoryBed) -> None:
    async with stand_in.repository(READER_TOKEN) as repository:
        assert await repository.marked(10) == CannotTell(code="not_authorised")
