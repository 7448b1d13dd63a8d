"""Finds jobs: single commands and whole plans. A job includes a plan's calls and an article's added steps."""

from typing import Final

from execution.core.command import Command, SagaState, parse_params
from execution.core.plans.added_steps import StepProgress
from execution.core.plans.groups import GROUP_KIND, is_started_plan, listed_calls, progress_of
from execution.core.root_kinds import LINK, STEP_LINK
from execution.core.states import Blocker
from execution.store.commands import registry
from execution.store.commands.attachments import readable_params
from execution.store.commands.registry import PageCursor
from execution.store.commands.search_query import TextQuery
from execution.store.connection import Connection
from execution.store.objects.search import SearchCandidate, candidates
from execution.views.search import SCANNED_MAX, SearchCriteria, search_words, searchable_text
from execution.views.summary import summarize_saga

LOADED_MAX: Final = 2_000
"""A search ends after loading this many commands, even if it has found fewer than its limit."""


def find_jobs(
    conn: Connection,
    wanted: SearchCriteria,
    limit: int,
    after: PageCursor | None,
    scanned_max: int = SCANNED_MAX,
    *,
    lists_steps: bool = True,
) -> tuple[list[Command], PageCursor | None]:
    """Return jobs that no longer wait for their approval, newest first, and where to continue if older ones remain.

    The criteria are `text`, `principal`, `object_kind` and `visible`. A plan matches if one of its calls does.
    With `lists_steps`, added steps are also returned as jobs of their own.
    """
    search = _JobSearch(conn, wanted, lists_steps=lists_steps)
    found: list[Command] = []
    for scanned, row in enumerate(candidates(conn, wanted.tenant, "", wanted.principal, after, search.text_query())):
        if len(found) >= limit or scanned >= scanned_max or search.loaded >= LOADED_MAX:
            return found, after
        if root := search.job_of(row):
            found.append(root)
        after = PageCursor(created_at_ms=row.created_at_ms, command_id=row.command_id)
    if wanted.text and wanted.visible is not None and len(found) >= limit:
        return found, after  # otherwise the link to a next page would reveal that a hidden command matches
    return found, None


def kinds_of_plan(plan: Command) -> tuple[str, ...]:
    """Return the servers and custom intents that a plan calls, by their names in the configuration."""
    names = (call["intent"].removeprefix("propose_").partition(".")[0] for call in listed_calls(plan))
    return tuple(dict.fromkeys(names))


class _JobSearch:
    def __init__(self, conn: Connection, wanted: SearchCriteria, *, lists_steps: bool) -> None:
        self._lists_steps = lists_steps
        self._conn = conn
        self._kind = wanted.object_kind
        self._words = search_words(wanted.text)
        self._visible = wanted.visible
        self.loaded = 0

    def text_query(self) -> TextQuery | None:
        """Return the query for the words, or None if there are none."""
        if not self._words:
            return None
        id_words = [word for word in self._words if word.startswith("cmd_")]
        return TextQuery(words=self._words, id_words=id_words, with_plans=True)

    def job_of(self, row: SearchCandidate) -> Command | None:
        """Return the row's command if it is a matching job."""
        is_plan = row.object_kind == GROUP_KIND
        if LINK in parse_params(row.params or "{}") or not (is_plan or self._kind in ("", row.object_kind)):
            return None
        if self._visible is not None and not self._visible(registry.find(self._conn, row.command_id)):
            return None
        if not self._lists_steps and self._is_shown_with_article(row):
            return None
        has_words = self._has_words(row)
        if not has_words and not is_plan:
            return None
        self.loaded += 1
        saga = registry.load_saga(self._conn, row.command_id)
        if _is_waiting_proposal(saga):
            return None
        if is_plan and not (self._uses_kind(saga.root) and (has_words or self._has_call_with_words(saga))):
            return None
        return saga.root

    def _is_shown_with_article(self, row: SearchCandidate) -> bool:
        """A step is a job of its own if it was repeated, or if its article is archived or hidden from the viewer."""
        link = parse_params(row.params or "{}").get(STEP_LINK)
        article = registry.find(self._conn, link["command_id"]) if link else None
        if article is None or row.command_id not in StepProgress.of(article).commands.values():
            return False
        job = registry.find_plan(self._conn, article) if article.role.is_in_plan else article
        return job is not None and (self._visible is None or self._visible(job))

    def _uses_kind(self, plan: Command) -> bool:
        return not self._kind or self._kind in kinds_of_plan(plan)

    def _has_call_with_words(self, plan: SagaState) -> bool:
        for call_id in progress_of(plan).commands:
            self.loaded += 1
            if (call := registry.find(self._conn, call_id)) and self._has_words(call):
                return True
        return False

    def _has_words(self, row: SearchCandidate | Command) -> bool:
        if not self._words:
            return True
        text = searchable_text(row.object_id, readable_params(self._conn, row.command_id, row.params))
        return all(word in text or word == row.command_id.lower() for word in self._words)


def _is_waiting_proposal(saga: SagaState) -> bool:
    """A plan that asks again after some of its calls have run is already part of the history."""
    if saga.root.is_terminal or summarize_saga(saga, None, None).word != Blocker.AWAITING_APPROVAL:
        return False
    return not is_started_plan(saga)
