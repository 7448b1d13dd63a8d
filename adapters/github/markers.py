"""Lists the branches and open pull requests that carry a Remit marker, for the audit.

A branch's marker is in its head commit's message, which takes one request to read. Commits never change, so markers are
cached, and one listing reads a limited number of them to leave API quota for commands.
"""

import re
from collections.abc import Iterable
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.github.git_objects import marker_in_commit
from adapters.github.rest import GitHubReader, PullRequestRow
from execution.core.outcomes import CannotTell
from execution.ports import BRANCHES, Listing, MarkedObject

COMMITS_READ_MAX: Final = 500
"""A tenth of a token's hourly rate limit."""
_COMMENT: Final = re.compile(r"<!-- remit-marker: ([a-z2-7]{16,52}) -->")


def marker_comment(marker: str) -> str:
    """Format the marker as a hidden comment for a pull request body."""
    return f"<!-- remit-marker: {marker} -->"


class MarkedObjectLister:
    """Lists a repository's marked objects, caching the marker of each commit."""

    def __init__(self, read: GitHubReader) -> None:
        self._read = read
        self._markers: dict[str, str] = {}

    async def list_marked_objects(self, limit: int) -> Listing | CannotTell:
        """List marked branches and pull requests, up to the limit for each."""
        unseen = await self._read.check_access()
        heads = unseen or await self._read.list_branch_heads(BRANCHES, limit)
        if isinstance(heads, CannotTell):
            return heads
        pulls = await self._list_pull_requests(limit)
        if isinstance(pulls, CannotTell):
            return pulls
        unread = await self._cache_commit_markers(sha for _, sha in heads)
        if isinstance(unread, CannotTell):
            return unread
        branches = [(self._markers.get(sha, ""), name, "standing") for name, sha in heads]
        requests = [(self._marker_of(pull), f"#{pull.number}", pull.state) for pull in pulls]
        marked = (
            MarkedObject(marker=m, resource_id=name, state=state) for m, name, state in (*branches, *requests) if m
        )
        return Listing(marked=tuple(marked), whole=not unread and max(len(heads), len(pulls)) < limit)

    async def _list_pull_requests(self, limit: int) -> tuple[PullRequestRow, ...] | CannotTell:
        """List open pull requests. A token that cannot read them cannot have opened any."""
        found = await self._read.open_pulls(limit)
        return () if isinstance(found, CannotTell) and found.code == ErrorCode.NOT_PERMITTED else found

    def _marker_of(self, pull: PullRequestRow) -> str:
        """Return the marker, or an empty string. Markers from forks are ignored, because anyone can write them."""
        found = _COMMENT.search(pull.body)
        own = pull.head_repository.lower() == self._read.full_name.lower()
        return found[1] if found and own else ""

    async def _cache_commit_markers(self, commits: Iterable[str]) -> int | CannotTell:
        """Read these commits' markers, and return how many are left for a later run."""
        unknown = list(set(commits) - self._markers.keys())  # order varies by process, so all are eventually read
        for sha in unknown[:COMMITS_READ_MAX]:
            commit = await self._read.commit(sha)
            if isinstance(commit, CannotTell):
                return commit
            self._markers[sha] = marker_in_commit(commit.message)
        return max(0, len(unknown) - COMMITS_READ_MAX)
