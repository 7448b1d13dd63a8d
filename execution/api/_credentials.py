"""Finds and masks the secrets inside a text, without knowing them."""

from __future__ import annotations

from typing import Final

from execution.api._secrets.key_files import credential_spans

CREDENTIAL_MASK: Final = "[redacted:credential]"


def find_secrets(text: str, *, name: str = "") -> list[tuple[int, int]]:
    """Return the start and end of each secret in a value or a document, in order and without overlaps.

    Args:
        text: A single value, or a document such as JSON, YAML, a configuration file, a command line or a log.
        name: The column, setting or variable that holds the text, if there is one.
    """
    spans: list[tuple[int, int]] = []
    for start, end in sorted(credential_spans(text)):
        if spans and start < spans[-1][1]:
            spans[-1] = (spans[-1][0], max(end, spans[-1][1]))
        else:
            spans.append((start, end))
    return spans


def mask_credentials(text: str) -> str:
    """Replace each secret that `find_secrets` finds with `CREDENTIAL_MASK`."""
    parts = []
    position = 0
    for start, end in find_secrets(text):
        parts += [text[position:start], CREDENTIAL_MASK]
        position = end
    return "".join([*parts, text[position:]])


def contains_credential(text: str) -> bool:
    """Whether `mask_credentials` would change the text."""
    return bool(find_secrets(text))
