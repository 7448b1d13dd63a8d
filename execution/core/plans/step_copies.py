"""The copy of an article that an added step sends to a system with limits of its own."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, Literal

PICTURES_MAX: Final = 50
"""How many different pictures of one text a command uploads."""
URL_CHARS: Final = 200
"""The room that is kept for the URL that the system gives a picture."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ArgumentLimits:
    """What a system accepts as one argument. For HTML, `formats` and `bytes_max` apply to each of its pictures.

    setting: the setting that raises `chars_max`. hosts: the system's own, whose pictures need no upload.
    link_hosts: the only hosts whose links the system keeps; None if it keeps all.
    """

    kind: Literal["text", "html", "picture"]
    chars_max: int | None = None
    setting: str = ""
    formats: Sequence[str] = ()
    bytes_max: int | None = None
    hosts: Sequence[str] = ()
    link_hosts: Sequence[str] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class StepCopy:
    """The values that replace a step's arguments, by argument. The approver signs them.

    pictures, html: references to stored content. inline: those of the pictures in the HTML.
    changes: a sentence for each difference from the article that loses nothing.
    """

    texts: Mapping[str, str] = field(default_factory=dict)
    pictures: Mapping[str, str] = field(default_factory=dict)
    html: Mapping[str, str] = field(default_factory=dict)
    inline: Sequence[str] = ()
    changes: Sequence[str] = ()
