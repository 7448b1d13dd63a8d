"""Asks before articles are archived in a public repository, where each has a branch before it is approved."""

import asyncio
from collections.abc import Sequence
from contextlib import aclosing

import typer

from _remit.error_codes import ErrorCode
from adapters.http.network import NetworkSettings
from server.configuration.settings import GithubSection, Settings
from server.exits import CommandFailed, ExitCode
from server.setup.installing.site_changes import TableChange


def confirm_public_archive(
    changes: Sequence[TableChange], current: Settings | None, network: NetworkSettings, *, can_ask: bool
) -> None:
    """A repository that the home already uses needs no second answer. Raises CommandFailed."""
    change = next((each for each in changes if each.path == ("github",)), None)
    if change is None:
        return
    saved = current.github if current else None
    owner = change.values["owner"]
    repo = change.values["repo"]
    if saved and (saved.owner, saved.repo) == (owner, repo):
        return
    url = saved.url if saved else GithubSection.model_fields["url"].default
    try:
        is_public = asyncio.run(_is_public(url, owner, repo, change.secrets["token"], network))
    except ValueError as error:
        problem = f"The GitHub repository or its token is invalid: {error}."
        raise CommandFailed(ErrorCode.USAGE, problem, "Correct it. Nothing was changed.", ExitCode.USAGE) from None
    problem = f"{owner}/{repo} is public, so anyone could read an article there before it is approved."
    if is_public and not (can_ask and typer.confirm(f"{problem} Use it anyway?", default=False)):
        fix = "Use a private repository, or run this in a terminal and confirm. Nothing was changed."
        raise CommandFailed("not_confirmed", problem, fix)


async def _is_public(url: str, owner: str, repo: str, token: str, network: NetworkSettings) -> bool:
    from adapters.github import ArchiveSettings, GitHubRepository
    from execution.core.quiescence import Bounds

    archive = ArchiveSettings(owner=owner, repo=repo)
    async with aclosing(GitHubRepository(url, token, archive, Bounds(), network=network)) as repository:
        return await repository.is_public()
