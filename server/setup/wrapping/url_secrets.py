"""Finds a token in a URL, and saves it as a secret. Some hosted servers and APIs have no other credential."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from execution.secrets.names import Naming, naming_of
from server.setup.wrapping.source import ToolSource, literal_template

_PLAIN_URL: Final = "${settings.url}"
_KEY_PREFIX: Final = "path_token"
_RANDOM: Final = re.compile(r"(?=.*\d)(?=.*[A-Za-z])[\w.:~=%+-]{16,}")
_READABLE_PART: Final = re.compile(r"[A-Za-z][a-z]*\d{0,4}|\d{1,8}")
_URL: Final = re.compile(r"[a-z][a-z\d+.-]*://(?P<host>[^/?#]*)(?P<path>[^?#]*)(?P<rest>.*)", re.IGNORECASE)
_HOST_AND_PORT: Final = re.compile(r"([\w.-]+|\[[\da-fA-F:]+\])(:\d+)?")
_WORD: Final = re.compile(r"[A-Za-z]?[a-z]{0,14}\d{0,2}|\d{1,4}")
_LOGINS: Final = ("bearer", "basic", "oauth", "headers", "query")


def with_path_tokens_as_secrets(source: ToolSource, given_url: str | None, saved: Mapping[str, Any]) -> ToolSource:
    """Cut the setting `url` before the first token, and move the rest into the system's template.

    `saved` is the server's file, if it has one. A file that has a plain URL keeps it, so that its rules stay valid.
    """
    before: Mapping[str, Any] = next(iter(saved.get("systems", {}).values()), {})
    if saved and f"secrets.{_KEY_PREFIX}" not in before.get("url", ""):
        return source
    system = source.system or before
    if saved and given_url is None:
        return replace(source, system={**system, "url": before["url"]}) if "url" in source.system else source
    if "url" not in source.settings or "sign_in" in system:
        return source
    url, template, tokens = _split_url(source.settings["url"], has_login=any(key in system for key in _LOGINS))
    notes = [_without(note, tokens) for note in source.notes]
    notes += ["The URL's path has a part that looks like a token, so it was saved as a secret."] if tokens else []
    return replace(
        source,
        system={**system, "url": template},
        settings={**source.settings, "url": url},
        secrets={**source.secrets, **tokens},
        notes=notes,
    )


def is_plain_url(value: str) -> bool:
    """Whether a value is a URL with no room for a credential, such as `https://acme.atlassian.net/wiki`.

    A login, a query or a part of the path that is no word may be one.
    """
    url = _URL.fullmatch(value)
    if url is None or url["rest"] or not _HOST_AND_PORT.fullmatch(url["host"]):
        return False
    if any(map(_looks_random, url["host"].partition(":")[0].split("."))):
        return False
    segments = url["path"].strip("/").split("/")
    if any(map(_introduces_token, segments[:-1])):
        return False
    return all(_WORD.fullmatch(word) for word in re.split(r"[-_./]", url["path"])) and not has_path_token(value)


def has_path_token(value: str) -> bool:
    """Whether a value is a URL whose path has a random part, as that of a webhook does."""
    url = _URL.fullmatch(value)
    return url is not None and any(map(_looks_random, url["path"].split("/")))


def _split_url(url: str, *, has_login: bool) -> tuple[str, str, dict[str, str]]:
    """Return the plain start of a URL, a template for the whole, and the tokens that it refers to."""
    base, mark, query = url.partition("?")
    segments = base.split("/")
    # With another credential, a random segment is usually the ID of an account, which results must be able to show.
    positions = [
        position
        for position in range(3, len(segments))
        if _looks_random(segments[position]) and (not has_login or _introduces_token(segments[position - 1]))
    ]
    if not positions:
        return url, _PLAIN_URL, {}
    keys = {position: f"{_KEY_PREFIX}_{number}" for number, position in enumerate(positions, 1)}
    rest = [
        f"${{secrets.{keys[position]}}}" if position in keys else literal_template(segments[position])
        for position in range(positions[0], len(segments))
    ]
    template = "/".join([_PLAIN_URL, *rest]) + literal_template(mark + query)
    return "/".join(segments[: positions[0]]), template, {key: segments[position] for position, key in keys.items()}


def _introduces_token(segment: str) -> bool:
    return naming_of(segment) not in (Naming.NEUTRAL, Naming.HARMLESS)


def _looks_random(segment: str) -> bool:
    is_readable = all(_READABLE_PART.fullmatch(part) for part in re.split(r"[-_.]", segment))
    return bool(_RANDOM.fullmatch(segment)) and not is_readable


def _without(note: str, tokens: Mapping[str, str]) -> str:
    for token in tokens.values():
        note = note.replace(token, "TOKEN")
    return note
