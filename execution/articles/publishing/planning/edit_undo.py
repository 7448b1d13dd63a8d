"""The inverse of an edit: the post's next version, which writes the fields of the edit back as they were read.

Its base is the post as the edit left it, so it applies only while nobody has changed those fields. The old values are
not rendered or validated again.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from html import unescape
from typing import Any, Final
from urllib.parse import unquote

from capabilities.details import GrantAction
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import FOOTNOTES, TEXTS, field_hash, field_hashes, field_values
from execution.articles.ports.search import SOCIAL
from execution.articles.ports.site_parts import TERM_KINDS, part_kind
from execution.articles.publishing.params import ATTACH_TAGS, FIND_POST, REF, PublishParams
from execution.articles.publishing.planning.edit_plan import PlanWhole, check_base, frozen_edit, plan_as_whole
from execution.articles.publishing.planning.edit_summary import describe_change, label_of, read_of, value_pairs
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.replaced_values import load_replaced_post
from execution.articles.text.escaping import escape_text
from execution.catalog import Plan, PreviousVersion
from execution.core.calls.undo import HIDES_POST, NOT_UNDOABLE
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.kinds import STAMPS
from execution.core.outcomes import Receipt
from execution.core.root_kinds import UNDOES
from execution.ports.reads import PARTS_SCOPE
from execution.proposal import IntakeRefused, Proposal
from execution.store.commands import artifacts
from execution.store.connection import Connection

_RESTORE: Final = "restore"
"""The member of an undo's base with the `post` to go back to, the `stamps` to expect, and how fields are `shown`."""
_BY_NAME: Final = (*TEXTS, "slug", "meta_description")
"""An undo writes any other field by its stored value, such as a list of term IDs."""
_ERASED: Final = (
    "The text of this change was erased or archived. If it was archived, first run `remit archive restore COMMAND`. "
    "Otherwise restore the post from its revisions."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Reversal:
    """How to take a post from `after` back to `before`.

    stamps: of the fields to restore, as the command left them. guards: of any fields that must be unchanged.
    values: earlier values that `before` may lack. shown: how fields appear to the approver.
    stays: a sentence for each effect that cannot be recalled.
    """

    before: LivePost
    after: LivePost
    stamps: Mapping[str, str]
    shown: Mapping[str, str]
    guards: Mapping[str, str] = field(default_factory=dict)
    values: Mapping[str, Any] = field(default_factory=dict)
    stays: Sequence[str] = ()

    @property
    def hides_post(self) -> bool:
        """Whether the undo takes a public post down."""
        return self.after.status == "publish" and self.before.status != "publish"

    def as_proposal(self, original: Command, version: int) -> Proposal:
        """Return the edit that `plan_undo` plans."""
        content = self.before.content.encode()
        arguments: dict[str, Any] = {UNDOES: original.command_id, "content_sha256": hashlib.sha256(content).hexdigest()}
        if self.hides_post:
            arguments[HIDES_POST] = True
        restore: dict[str, Any] = {"post": self.before.to_json(), "stamps": self.stamps, "shown": self.shown}
        restore |= {name: getattr(self, name) for name in ("guards", "values", "stays") if getattr(self, name)}
        return Proposal(
            intent=GrantAction.PUBLISH.action,
            site=original.site,
            object_id=original.object_id,
            version=version,
            arguments=arguments,
            content=content,
            content_media_type="text/html",
            base=self.after.to_json() | {_RESTORE: restore},
        )


def reversal_of_edit(conn: Connection, original: SagaState, params: PublishParams) -> Reversal:
    """Return the reversal of an edit that was applied. Raises IntakeRefused."""
    before = read_of(_stored(conn, (params.edit or {})["read_sha256"]))
    after = as_left_by_edit(conn, original, params, before)
    stamps = _written_stamps(original, params, after)
    shown = {name: describe_change(old, new) for name, (new, old) in value_pairs(params, before).items()}
    if "status" in stamps and not before.slug:
        stamps.pop("slug", None)  # a draft keeps the slug that publishing gave it
    if "status" in stamps and "scheduled_at" in receipt_of(original, FIND_POST).data:
        stamps["date_gmt"] = field_hash("date_gmt", receipt_of(original, PUBLISH).data.get("published_at"))
        shown["date_gmt"] = f"{before.date_gmt} UTC"
    terms = load_replaced_post(conn, original.root.command_id) or {}
    shown = {name: text for name, text in shown.items() if name not in terms}  # the read has outdated names
    return Reversal(before=before, after=after, stamps=stamps, shown=shown, values=terms)


def plan_undo(plan_whole: PlanWhole, proposal: Proposal, previous: PreviousVersion) -> Plan:
    """Return the plan for a result of `Reversal.as_proposal`. Raises IntakeRefused."""
    after, restore = LivePost.from_json(proposal.base or {}), (proposal.base or {})[_RESTORE]
    before, stamps = LivePost.from_json(restore["post"]), restore["stamps"]
    check_base(after, proposal, replace(previous, version=0))  # the fence plans it again, also after its pivot
    if part_kind(after.post_id) and not proposal.may_read(GrantAction.PUBLISH, PARTS_SCOPE):
        raise IntakeRefused("read_not_granted", field="undo")
    # With the old post as its own base, none of its pictures or links counts as new.
    plan = plan_as_whole(plan_whole, replace(proposal, arguments={}, base=restore["post"]), after, before.content)
    named = tuple(name for name in (*_BY_NAME, "status") if name in stamps)
    earlier = {SOCIAL: {}, FOOTNOTES: ""} | field_values(before) | restore.get("values", {})
    writes = {name: value for name, value in earlier.items() if name in stamps and name not in named}
    edit: dict[str, Any] = {
        "raw": {name: getattr(before, name) for name in ("title", "excerpt") if name in named},
        "writes": writes,
        "shown": {label_of(name): restore["shown"].get(name, "as before the edit") for name in writes},
        **({"part_stamps": stamps} if part_kind(after.post_id) else {"stamps": field_hashes(after) | stamps}),
    }
    if guards := restore.get("guards"):
        edit |= {"stamps": edit["stamps"] | guards, "guards": sorted(guards)}
    if stays := restore.get("stays"):
        edit["stays"] = list(stays)
    params = PublishParams.of(plan.params)
    if "status" in named:
        params = _as_hidden_post(params, before.status)
    params = replace(
        params,
        title=" ".join(unescape(before.title).split())[:200] if "title" in named and before.title else params.title,
        excerpt=unescape(before.excerpt) if "excerpt" in named else "",
        meta_description=before.meta_description if "meta_description" in named else "",
        slug=unquote(before.slug),
        named=named,
        edit=edit,
        undoes=proposal.arguments[UNDOES],
        warnings=(),
        text_notes=(),
        hidden=(),
    )
    resources = (params.resource, f"slug/{params.site}/{params.slug if 'slug' in named else unquote(after.slug)}")
    return frozen_edit(replace(plan, notes=(), resources=resources), params, proposal, before.content)


def post_to_restore(proposal: Proposal) -> LivePost:
    """Return the post as it was before the change that this result of `Reversal.as_proposal` undoes."""
    return LivePost.from_json((proposal.base or {})[_RESTORE]["post"])


def _as_hidden_post(params: PublishParams, status: str) -> PublishParams:
    """The restored text is not for readers, so it is not archived, recorded or monitored. Caches are still purged."""
    return replace(
        params,
        status=status,
        archive=False,
        pull_request=False,
        publications=False,
        monitoring=False,
        verify_page=False,
    )


def _stored(conn: Connection, sha256: str) -> bytes:
    found = artifacts.get(conn, sha256)
    if found is None or found.content is None:
        raise IntakeRefused(NOT_UNDOABLE, detail=_ERASED)
    return found.content


def as_left_by_edit(conn: Connection, original: SagaState, params: PublishParams, before: LivePost) -> LivePost:
    """Return the post with the texts that the edit wrote, including an editor's changes to its draft."""
    revision = json.loads(original.approvals[-1].subject).get("revision", {}) if original.approvals else {}
    raw, written = (params.edit or {}).get("raw", {}), {}
    for name in set(params.named) & {"title", "excerpt", "slug", "meta_description"}:
        value = getattr(params, name)
        written[name] = raw.get(name, escape_text(value)) if name in TEXTS else value
    written |= {name: value for name, value in revision.get("values", {}).items() if name in _BY_NAME}
    content = _stored(conn, revision.get("content_ref", params.content_sha256).removeprefix(REF))
    receipt = receipt_of(original, PUBLISH)
    if "status" in params.named:
        written["status"] = receipt.data["status"]
    caution = before.caution if before.post_type in TERM_KINDS else ""
    return replace(
        before, **written, content=content.decode(), url=receipt.reference, version=receipt.version, caution=caution
    )


def _written_stamps(original: SagaState, params: PublishParams, after: LivePost) -> dict[str, str]:
    """Edits of saga version 3 recorded no stamps, so only their texts can be undone."""
    if stamps := recorded_stamps(original):
        return {name: stamps[name] for name in (params.named if part_kind(after.post_id) else stamps)}
    if params.fields or not set(params.named) <= set(_BY_NAME):
        raise IntakeRefused(NOT_UNDOABLE, detail="This edit is from a release that did not record enough to undo it.")
    return {name: field_hash(name, getattr(after, name)) for name in params.named}


def recorded_stamps(saga: SagaState) -> dict[str, str]:
    """Return the stamps of the post's fields after the command's last write, if it recorded any."""
    recorded = receipt_of(saga, ATTACH_TAGS).data.get(STAMPS) or receipt_of(saga, PUBLISH).data.get(STAMPS)
    return dict(json.loads(str(recorded or "{}")))


def receipt_of(saga: SagaState, step: str) -> Receipt:
    """Return a step's receipt, or an empty one."""
    row = saga.find_part(step)
    return parse_receipt(row.receipt) if row and row.receipt else Receipt(resource_id="none")
