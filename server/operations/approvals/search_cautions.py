"""Warns an approver of search fields that have no effect on the site, also if Remit saw that after the proposal."""

from collections.abc import Mapping
from typing import Any

from capabilities.details import GrantAction
from execution.admission.groups import StoredCall
from execution.catalog import Catalog
from execution.core.calls.risk_kinds import Risk, RiskKind, risks_of_kind
from execution.core.command import parse_params
from execution.core.plans.groups import calls_of_steps
from execution.core.root_kinds import Kind
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from server.operations.approvals.request import RequestScreen


def search_cautions(conn: Connection, catalog: Catalog, screen: RequestScreen) -> list[Risk]:
    """Return the warnings that the signed request does not have already."""
    writes = _article_writes(conn, screen)
    intent = catalog.intents.get(GrantAction.PUBLISH.action) if writes else None
    if intent is None or intent.learned_warnings is None:
        return []
    warnings = intent.learned_warnings(conn, screen.saga.root.tenant, writes)
    signed = screen.subject.get("search_risks", ())
    added = [warning for warning in dict.fromkeys(warnings) if warning not in signed]
    return risks_of_kind(RiskKind.SEARCH_IGNORED, added)


def _article_writes(conn: Connection, screen: RequestScreen) -> list[Mapping[str, Any]]:
    """Return the frozen parameters of the article, or of each edit in a plan."""
    root = screen.saga.root
    if root.saga_kind is not Kind.PLAN:
        return [parse_params(root.params)["plan"]] if "search" in screen.subject else []
    calls = calls_of_steps(screen.subject["calls"], screen.subject["steps"])
    digests = [call["sha256"] for call in calls if call["intent"] == GrantAction.PUBLISH.action]
    documents = load_documents(conn, digests) if digests else {}
    return [StoredCall.of(document).params for document in documents.values()]
