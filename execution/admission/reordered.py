"""Recognizes a duplicate whose objects have their members in another order. Business keys ignore that order."""

from execution.core.calls.member_order import MEMBER_ORDER
from execution.core.command import Command, parse_params
from execution.core.plans.groups import listed_calls
from execution.proposal import Proposal
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection


def is_reordered(conn: Connection, original: Command, duplicate: Proposal) -> bool:
    """Whether the original is known to have another order, in itself or in one of its calls."""
    plan = parse_params(original.params or "{}").get("plan", {})
    if "arguments" not in plan:
        return False
    if not duplicate.calls:
        return bool(plan.get(MEMBER_ORDER, {}) != duplicate.member_order)
    digests = [call["sha256"] for call in listed_calls(original)]
    documents = load_documents(conn, digests)
    return any(
        documents[digest]["params"].get(MEMBER_ORDER, {}) != call.proposal.member_order
        for digest, call in zip(digests, duplicate.calls, strict=False)
        if digest in documents
    )
