"""Compares a post with the stamps that guard the undo of its publication or edit, for an audit."""

from collections.abc import Collection, Mapping, Sequence
from functools import partial

from _remit.error_codes import ErrorCode
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import changed_fields, field_hash, field_hashes
from execution.articles.ports.site_parts import SiteParts
from execution.articles.ports.term_history import TERM_FIELDS, HasUpkeep, changed_by_upkeep
from execution.articles.publishing.edits.parts import is_part_edit, parts_of
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.planning.edit_summary import label_of, read_of
from execution.articles.publishing.planning.edit_undo import receipt_of, recorded_stamps
from execution.articles.publishing.site.target import PUBLISH, site_of
from execution.core.calls.written_values import WrittenValue, state_of_digest
from execution.core.command import SagaState, StepContext, parse_params, parse_receipt
from execution.core.outcomes import CannotTell, require_value
from execution.core.root_context import root_context
from execution.ports import Ports
from execution.store.commands import artifacts


async def read_article_values(
    ports: Ports, saga: SagaState, installation: str, is_undone: bool
) -> Sequence[WrittenValue] | CannotTell | None:
    """Implements `CatalogEntry.written_values`. An article's undo has stamps of its own. Raises Unprepared."""
    left = recorded_stamps(saga)
    if not left:
        return None
    plan = parse_params(saga.root.params)["plan"]
    params = PublishParams.of(plan)
    earlier_post = await _post_before_edit(ports, params)
    post_id = receipt_of(saga, PUBLISH).resource_id

    now: Mapping[str, str] | CannotTell | None
    if is_part_edit(plan):
        parts = parts_of(ports, params)
        left = {name: left[name] for name in params.named}
        earlier = _part_stamps(parts, earlier_post, left) if earlier_post else {}
        live = await parts.read(params.post_id or post_id)
        now = _part_stamps(parts, live, left) if isinstance(live, LivePost) else live
    else:
        receipts = {row.command_type: parse_receipt(row.receipt) for row in saga.members if row.receipt}
        earlier = field_hashes(earlier_post) if earlier_post else {}
        now = await _read_post_stamps(ports, root_context(saga.root, installation, plan, receipts), post_id, left)
    if isinstance(now, CannotTell):
        return now

    article = saga.root.workflow_id
    if now is None:
        return [WrittenValue(object=article, state="gone")]
    values = []
    for name, stamp in left.items():
        state = state_of_digest(now[name], before=earlier.get(name), after=stamp)
        values.append(WrittenValue(object=article, fields=(name,), state=state, label=label_of(name)))
    return values


async def _post_before_edit(ports: Ports, params: PublishParams) -> LivePost | None:
    """Return None for a publication, or if the earlier text was erased."""
    sha256 = (params.edit or {}).get("read_sha256")
    if sha256 is None:
        return None
    journal = require_value(ports.journal, ErrorCode.ARTIFACT_MISSING)
    stored = await journal.read(partial(artifacts.get, sha256=sha256))
    return read_of(stored.content) if stored and stored.content else None


def _part_stamps(parts: SiteParts, part: LivePost, names: Collection[str]) -> Mapping[str, str]:
    return parts.stamps({name: getattr(part, name) for name in names})


async def _read_post_stamps(
    ports: Ports, context: StepContext, post_id: str, left: Mapping[str, str]
) -> Mapping[str, str] | CannotTell | None:
    """Return None if the post was deleted or is in the trash. Remit's own upkeep of terms changes no stamp."""
    site = site_of(ports, context)
    post = await site.field_values(post_id=post_id)
    if isinstance(post, CannotTell):
        return None if post.code == ErrorCode.GONE else post
    if post.get("status") == "trash":
        return None
    stamps = {name: field_hash(name, post.get(name)) for name in left}
    if TERM_FIELDS.isdisjoint(changed_fields(post, left)) or not isinstance(site, HasUpkeep):
        return stamps
    removals = await site.term_removals(post_id)
    if isinstance(removals, CannotTell):
        return removals
    return stamps | {name: left[name] for name in changed_by_upkeep(post, left, removals)}
