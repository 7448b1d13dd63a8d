"""Work out which URLs a publication purges, and in how many requests. Pure.

`{url}` in an entry stands for both the article's live URL, known only from the pivot's receipt, and the URL of its
previous version. Other entries are literal URLs.
"""

from collections.abc import Iterable
from typing import Final
from urllib.parse import urlsplit

LIVE: Final = "{url}"
BATCHES_MAX: Final = 4
"""Purge requests per publication. Each is a step, and steps are fixed before configuration is read."""


def is_purge_entry(entry: str) -> bool:
    """Whether it begins with `{url}`, or is an http(s) address by itself."""
    scheme, host = url_origin(entry)
    return entry.startswith(LIVE) or (LIVE not in entry and scheme in ("http", "https") and bool(host))


def planned_purge_entries(entries: Iterable[str], previous_url: str | None) -> tuple[str, ...]:
    """Return the purge entries to freeze.

    Entries for the live URL stay as templates, those for the previous version are expanded, and others appear once.
    """
    named: list[str] = []
    for entry in entries:
        named.append(entry)
        if LIVE in entry and previous_url:
            named.append(entry.replace(LIVE, previous_url))
    return tuple(dict.fromkeys(named))


def max_batch_count(entries: Iterable[str], size: int) -> int:
    """How many requests the largest plan with these entries takes."""
    return batch_count(planned_purge_entries(entries, "https://an.earlier.example/address/"), size)


def batch_count(named: tuple[str, ...], size: int) -> int:
    """How many requests these addresses take."""
    return -(-len(named) // size)


def urls_in_batch(named: tuple[str, ...], number: int, size: int) -> tuple[str, ...]:
    """The addresses of that request; the first is number 1."""
    return named[(number - 1) * size : number * size]


def fill_url_templates(named: tuple[str, ...], live_url: str) -> tuple[str, ...]:
    """Substitute the live URL and remove duplicates. Templates are dropped if the URL is unknown."""
    known = (entry.replace(LIVE, live_url) for entry in named if live_url or LIVE not in entry)
    return tuple(dict.fromkeys(known))


def live_url(reported: str, expected: str) -> str:
    """Return the article's public URL: the one the site reports, unless that is outside its public origin."""
    if expected and url_origin(reported) != url_origin(expected):
        return expected
    return reported or expected


def url_origin(address: str) -> tuple[str, str]:
    """Scheme and host with port; empty for an invalid URL."""
    try:
        parts = urlsplit(address)
    except ValueError:
        return "", ""
    return parts.scheme.lower(), parts.netloc.lower()
