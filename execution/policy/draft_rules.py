"""The one change of a site that a rule may approve: saving a new draft, with no effect beyond the rule's terms.

This judges the frozen plan and the receipts, from which the request is built. It runs when the rule approves, and again
before the write.
"""

import json
from collections.abc import Mapping
from typing import Any, Final

from execution.core.calls.risk_kinds import SIGNED_IN_ARTICLES, RiskKind, refusal_by_rules
from execution.core.calls.tools import intent_name
from execution.core.command import Command, SagaState, parse_params, parse_receipt

PUBLISH: Final = "publish"
"""The subject of a rule for drafts."""
DRAFTS_ONLY: Final = "it saves a new draft, uploads no picture, creates no term and notifies nobody"
_DEFINITION: Final = "SEO_ARTICLE_PUBLISH"
_SAVES_DRAFTS_LIKE: Final = {5: 4, 6: 4}
"""Versions of the saga that save a new, unedited draft as an earlier version does, and expose no more."""
_SIGNED_RISKS: Final = {"revision": RiskKind.CORRECTED, **SIGNED_IN_ARTICLES}


def rule_subject(root: Command) -> str:
    """Return the name under which rules cover the command."""
    return PUBLISH if root.command_type == _DEFINITION else intent_name(root)


def signed_version(command_type: str, version: int) -> int:
    """Return the version that a rule must name to cover this version of a saga."""
    return _SAVES_DRAFTS_LIKE.get(version, version) if command_type == _DEFINITION else version


def saves_draft(root: Command) -> bool:
    """Whether the command leaves its post as a draft."""
    return root.command_type == _DEFINITION and parse_params(root.params)["plan"].get("status") == "draft"


def describe_draft_terms(*, pictures: bool, new_tags: bool) -> str:
    """Return the condition of a rule for drafts with these terms."""
    if not pictures and not new_tags:
        return DRAFTS_ONLY
    uploads = "may upload pictures" if pictures else "uploads no picture"
    terms = "may create tags but no category" if new_tags else "creates no term"
    return f"it saves a new draft, {uploads}, {terms} and notifies nobody"


def draft_mismatch(saga: SagaState, *, pictures: bool = False, new_tags: bool = False) -> str | None:
    """Return why a rule for drafts with these terms does not cover the command, or None if it does."""
    plan = parse_params(saga.root.params)["plan"]
    receipts = {row.command_type: parse_receipt(row.receipt).data for row in saga.members if row.receipt}
    overrides_status = any("status" in json.loads(str(data.get("site_fields", "{}"))) for data in receipts.values())
    if not saves_draft(saga.root) or plan["publish_at"] or overrides_status:
        return "it covers only drafts"
    was_rebased = any(row.expected_version for row in saga.members if row.command_type == "PUBLISH_WORDPRESS_POST")
    if (
        plan["mode"] != "first"
        or plan["post_id"]
        or plan.get("edit")
        or "FIND_EXISTING_POST" in receipts
        or was_rebased
    ):
        return "it does not cover changes of an existing post"
    if plan["recipients"] or plan["webhook"]:
        return "it does not cover notifications"
    if not pictures and any(_is_uploaded(picture, receipts) for picture in plan.get("pictures", ())):
        return "it does not cover uploading a picture (--pictures)"
    terms = receipts.get("CHECK_TERMS")
    if plan["tags"] and (terms is None or (terms["new_tags"] and not new_tags)):
        return "it does not cover creating a tag (--new-tags)"
    if plan.get("create_categories") and (terms is None or "new_categories" in terms):
        return "it does not cover creating a category"
    return None


def draft_needs_person(saga: SagaState, subject: Mapping[str, Any]) -> str | None:
    """Return what an approval request shows that the rule's signer cannot have seen."""
    subjects = [subject, *(parse_params(approval.subject) for approval in saga.approvals)]
    return refusal_by_rules(kind for name, kind in _SIGNED_RISKS.items() if any(each.get(name) for each in subjects))


def _is_uploaded(picture: Mapping[str, Any], receipts: Mapping[str, Mapping[str, Any]]) -> bool:
    found = receipts.get(f"FIND_{picture['slot']}", {})
    return bool(picture.get("uploads")) and found.get("status") != "in_library"
