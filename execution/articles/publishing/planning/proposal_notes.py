"""Notes on a proposal's plain fields and pictures. They restrict nothing, and the proposal stays as it was sent."""

import re
from html import unescape
from typing import Final
from urllib.parse import parse_qsl

from execution.articles.publishing.content.picture_markup import image_sources
from execution.articles.publishing.params import PublishParams
from execution.articles.text.as_written.whole_text import plain_field_notes
from execution.articles.text.notices import ContentNotice, notice_listing
from execution.proposal import Proposal
from execution.text.picture_advice import HOW_TO_UPLOAD

_EXPIRY: Final = re.compile(r"expir|valid[_-]?until|deadline|sign-time|^(?:jwt|auth_key|policy)$")
"""The last three hold the time inside a signed value."""
_SHORT_EXPIRY: Final = frozenset({"e", "ex", "exp", "se"})
"""These names mean an expiry only beside a signature."""
_SIGNATURE: Final = re.compile(r"sig|token|^(?:hm|hmac)$")


def proposal_notes(proposal: Proposal, params: PublishParams, html: str) -> tuple[str, ...]:
    """Return the notes. An edit gets none on what the post already has."""
    base = proposal.base or {}
    notes: list[ContentNotice] = []
    for name in ("excerpt", "meta_description"):
        notes += plain_field_notes(name, getattr(params, name), known=unescape(base.get(name, "")))
    settled = {picture["source"] for picture in params.pictures} | image_sources(base.get("content", "")).keys()
    expiring = [source for source in image_sources(html) if source not in settled and _expires(source)]
    notes += notice_listing(
        (source.partition("?")[0] for source in expiring),  # the query grants access to the file
        "expiring_picture",
        "These pictures have signed addresses that expire, and are not copied to the site, so readers will soon not "
        "get them: {}. " + HOW_TO_UPLOAD,
    )
    return tuple(each.message for each in notes)


def _expires(url: str) -> bool:
    names = [name.lower() for name, _ in parse_qsl(url.partition("?")[2].partition("#")[0])]
    if any(map(_EXPIRY.search, names)):
        return True
    return not _SHORT_EXPIRY.isdisjoint(names) and any(map(_SIGNATURE.search, names))
