"""Names the waiting articles whose categories or tags a merge, a deletion or the undo of one would change."""

from collections.abc import Iterator
from typing import Final

from execution.articles.status.term_use import terms_with_action, waiting_terms
from execution.core.calls.attachments import full_receipt
from execution.core.calls.changes import Change, ChangeAction
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import SagaState, parse_params, parse_receipt
from execution.core.editor_changes import TERM_REMOVALS, latest_revision
from execution.core.plans.groups import calls_of_steps, listed_calls
from execution.core.root_kinds import Kind
from execution.core.states import ApprovalState, Phase
from execution.plans.preview import Preview
from execution.store.commands import registry
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from execution.text.phrases import Quotation, phrase
from execution.text.plurals import plural
from execution.views.titles import command_title
from server.configuration.settings import Settings
from server.jobs.alerts.reminder_times import home_zone
from server.jobs.alerts.wording import local_time

_NAMED_MAX: Final = 10
_APPROVED: Final = (
    "This also changes “{title}”, which is approved{time}. It will not be published until you approve it again."
)
_WAITING: Final = "This also changes “{title}”, which waits for approval. Its page will show the change."


def affected_articles(conn: Connection, saga: SagaState, settings: Settings) -> list[str]:
    """Return a sentence for each, approved ones first. Articles are approved at any time, so this is not signed."""
    found: dict[str, SagaState] = {}
    for site, changes in _upkeep_changes(conn, saga, settings).items():
        removed = terms_with_action(changes, ChangeAction.DELETE)
        restored = terms_with_action(changes, ChangeAction.CREATE)
        for article in _waiting_articles(conn, saga.root.tenant, site) if removed or restored else ():
            lost = {each["term_id"] for each in latest_revision(article).get(TERM_REMOVALS, ())}
            if removed & waiting_terms(article) or restored & lost:
                found[article.root.command_id] = article
    articles = sorted(found.values(), key=_is_approved, reverse=True)
    notes = [_describe(each, settings) for each in articles[:_NAMED_MAX]]
    if rest := articles[_NAMED_MAX:]:
        more = f"{len(rest)} more waiting {plural('article', len(rest))}"
        notes.append(f"It changes {more}. Approvals that this voids among them: {sum(map(_is_approved, rest))}.")
    return notes


def _upkeep_changes(conn: Connection, saga: SagaState, settings: Settings) -> dict[str, list[Change]]:
    """Return the previewed changes of a call or a plan, by site."""
    if saga.kind is not Kind.PLAN:
        if saga.root.object_kind not in settings.intent or not settings.intent[saga.root.object_kind].for_site:
            return {}
        results = [full_receipt(saga, parse_receipt(row.receipt)).data for row in saga.members if row.receipt]
        return {saga.root.site: list(signed_changes(results).changes)}
    sites = {each.for_site for each in settings.intent.values()}
    steps = parse_params(saga.approvals[-1].subject).get("steps", ()) if saga.approvals else ()
    calls = zip(calls_of_steps(listed_calls(saga.root), steps), steps, strict=False)
    previews = [(call["site"], step["preview"]) for call, step in calls if call["site"] in sites]
    documents = load_documents(conn, [digest for _, digest in previews])
    changes: dict[str, list[Change]] = {}
    for site, digest in previews:
        if document := documents.get(digest):
            receipts = Preview.of(document).receipts.values()
            changes.setdefault(site, []).extend(signed_changes(each.data for each in receipts).changes)
    return changes


def _waiting_articles(conn: Connection, tenant: str, site: str) -> Iterator[SagaState]:
    wanted = registry.RootFilter(tenant=tenant, site=site, unfinished=True)
    roots, following = registry.page_of_roots(conn, wanted)
    while roots:
        for root in roots:
            if root.saga_kind is Kind.ARTICLE and root.phase is Phase.PRE_PIVOT and not root.ending:
                yield registry.load_saga(conn, root.command_id)
        roots, following = registry.page_of_roots(conn, wanted, after=following) if following else ((), None)


def _is_approved(article: SagaState) -> bool:
    return any(each.state is ApprovalState.APPROVED for each in article.approvals[-1:])


def _describe(article: SagaState, settings: Settings) -> str:
    title = Quotation(command_title(article))
    if not _is_approved(article):
        return phrase(_WAITING, title=title)
    time_ms = article.root.not_before_ms
    time = f" and scheduled for {local_time(time_ms, home_zone(settings))}" if time_ms else ""
    return phrase(_APPROVED, title=title, time=time)
