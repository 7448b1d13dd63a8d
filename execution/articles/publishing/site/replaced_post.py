"""Saves the post that a whole article overwrites. An edit keeps its read, and saves only terms that changed since."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.post_fields import TEXTS, VISIBILITY, changed_fields
from execution.articles.ports.term_history import TERM_FIELDS
from execution.articles.ports.wordpress import Article, WordPress
from execution.core.calls.readings import CURRENT, Reading, to_document
from execution.core.outcomes import CannotTell, FailureClass, Unprepared
from execution.core.request import Prepared, WrappedRequest

_ALWAYS_SAVED: Final = (*TEXTS, *VISIBILITY, "categories", "tags", "featured_media", "meta_description")


async def with_replaced_post(request: Prepared, site: WordPress, post_id: str, article: Article) -> Prepared:
    """Add the present values of the fields that the request writes. The engine stores them with the attempt."""
    names = [*_ALWAYS_SAVED, *article.fields]
    if article.publish_now:
        names.append("date_gmt")
    return await _saving(request, site, post_id, lambda values: names)


async def with_replaced_terms(request: Prepared, site: WordPress, post_id: str, article: Article) -> Prepared:
    """Add the terms that an edit overwrites if Remit has merged or deleted some since the read, for its undo."""
    stamps = {name: stamp for name, stamp in article.expected.items() if name in TERM_FIELDS}
    return await _saving(request, site, post_id, lambda values: changed_fields(values, stamps))


async def _saving(
    request: Prepared, site: WordPress, post_id: str, choose: Callable[[Mapping[str, Any]], Sequence[str]]
) -> Prepared:
    values = await site.field_values(post_id=post_id)
    if isinstance(values, CannotTell):
        if values.code == ErrorCode.GONE:
            return request  # the lookup that follows reports it
        await request.close()
        raise Unprepared(FailureClass.TRANSIENT, values.code, values.retry_after_s)
    names = choose(values)
    if not names:
        return request
    saving = WrappedRequest(request)
    saving.before = to_document({CURRENT: Reading.of({name: values.get(name) for name in names})})
    return saving
