"""Which categories and tags a command concerns, as far as the journal knows. WordPress numbers them all together."""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import SITE_FIELDS
from execution.articles.ports.term_history import TAXONOMIES
from execution.articles.ports.terms import TERM_IDS, WRITTEN_TERMS, known_term_ids
from execution.articles.replaced_values import load_replaced_post
from execution.core.calls.attachments import full_receipt
from execution.core.calls.changes import Change, ChangeAction
from execution.core.calls.signed_changes import signed_changes
from execution.core.calls.undo import undoes
from execution.core.command import SagaState, parse_params, parse_receipt
from execution.core.editor_changes import latest_revision
from execution.core.outcomes import Receipt
from execution.store.commands import registry
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from execution.store.objects.history import landed_pivots

_TERM_KEY: Final = re.compile(r"(category|tag) (\d+)")
_VERSIONS_MAX: Final = 20
_Ids = frozenset[int]


@dataclass(frozen=True, slots=True, kw_only=True)
class ArticleTerms:
    """The terms of a post before and after a command, in the taxonomies that the command wrote.

    former: those of the article's other versions.
    """

    before: _Ids
    after: _Ids
    former: _Ids = frozenset()


@dataclass(frozen=True, slots=True, kw_only=True)
class UpkeepTerms:
    """What a call of the upkeep connector has done to terms.

    heirs: got the posts of those that it removed. heirs_taken: for the undo of such a call, lost those posts again.
    """

    created: _Ids
    removed: _Ids
    heirs: _Ids
    heirs_taken: _Ids


def terms_with_action(changes: Iterable[Change], action: ChangeAction) -> _Ids:
    """Return the terms that a preview of the upkeep connector lists with this action."""
    keys = (_TERM_KEY.fullmatch(each.key) for each in changes if each.action is action and each.kind != "row")
    return frozenset(int(key[2]) for key in keys if key)


def upkeep_terms(conn: Connection, saga: SagaState) -> UpkeepTerms:
    """All are empty for any other call."""
    results = [full_receipt(saga, parse_receipt(row.receipt)).data for row in saga.members if row.receipt]
    changes = signed_changes(results).changes
    removed = terms_with_action(changes, ChangeAction.DELETE)
    values = (data.get(key) for data in results for key in ("term_id", "default_term_id"))
    named = frozenset(value for value in values if isinstance(value, int))
    is_creation = any(each.action is ChangeAction.CREATE and each.kind in ("category", "tag") for each in changes)
    original_id = undoes(saga.root) if is_creation else None
    return UpkeepTerms(
        created=named if is_creation else frozenset(),
        removed=removed,
        heirs=named - removed if removed else frozenset(),
        heirs_taken=upkeep_terms(conn, registry.load_saga(conn, original_id)).heirs if original_id else frozenset(),
    )


def article_terms(conn: Connection, saga: SagaState) -> ArticleTerms:
    """Both are empty for a withdrawal. Releases up to 0.14.0 did not record the terms that they wrote."""
    written: dict[str, list[int]] = {}
    for receipt in _receipts(saga):
        written |= _written_terms(receipt)
    if not written:
        return ArticleTerms(before=frozenset(), after=frozenset())
    earlier = _earlier_fields(conn, saga)
    pivots = islice(landed_pivots(conn, saga.root.tenant, saga.root.workflow_id), _VERSIONS_MAX)
    versions = [_written_terms(parse_receipt(each.receipt)) for each in pivots if each.receipt]
    return ArticleTerms(
        before=_ids(earlier.get(name, ()) for name in written),
        after=_ids(written.values()),
        former=_ids(each.get(name, ()) for each in versions for name in written),
    )


def _receipts(saga: SagaState) -> list[Receipt]:
    return [parse_receipt(row.receipt) for row in saga.members if row.receipt]


def _written_terms(receipt: Receipt) -> dict[str, list[int]]:
    return dict(json.loads(str(receipt.data.get(WRITTEN_TERMS, "{}"))))


def waiting_terms(saga: SagaState) -> _Ids:
    """Return the existing terms that a waiting article would write."""
    revision = latest_revision(saga)
    terms: dict[str, Any] = dict((parse_params(saga.root.params)["plan"].get("edit") or {}).get("writes", {}))
    for receipt in _receipts(saga):
        terms |= json.loads(str(receipt.data.get(SITE_FIELDS, "{}")))
    draft = next((each for each in _receipts(saga) if TERM_IDS in each.data), None)
    terms |= {name: ids.values() for name, ids in known_term_ids(draft, revision).items()}
    if "categories" in revision.get("changed", ()):
        terms["categories"] = revision["values"]["categories"]
    return _ids(terms.get(name, ()) for name in TAXONOMIES)


def _earlier_fields(conn: Connection, saga: SagaState) -> Mapping[str, Any]:
    edit = parse_params(saga.root.params)["plan"].get("edit")
    saved = load_replaced_post(conn, saga.root.command_id) or {}
    read = load_document(conn, edit["read_sha256"]) if edit else None
    if read is None:
        return saved
    post = LivePost.from_json(read)
    return {"categories": post.category_ids, "tags": post.tag_ids, **saved}


def _ids(lists: Iterable[Iterable[int]]) -> _Ids:
    return frozenset(term_id for each in lists for term_id in each)
