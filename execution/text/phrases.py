"""Messages that keep their facts as separate parts, so that a page can show each kind in its own way.

A phrase is the same `str` that agents and terminals get. A page formats the parts that are marked, and never searches
the text, in which a user's words could look like a step's name or a time. An f-string or a method of `str` returns
plain text, which a page shows as it is, so combine phrases with `phrase` and `join_phrases`.
"""

import re
from collections.abc import Iterable
from string import Formatter
from typing import Final

from execution.text.timestamps import format_timestamp

_NAMES: Final = {"wordpress": "WordPress", "cloudflare": "Cloudflare", "github": "GitHub", "wechat": "WeChat"}
_SENTENCE_GAP: Final = r"(?<=[.?])( )(?=[A-Z`\[])"
_NEEDS_TERMINAL: Final = r"`remit |`--|\bremit\.toml\b"


class Phrase(str):
    """A text with the parts that it was joined from. None of them is a phrase."""

    parts: tuple[str, ...] = ()


class StepName(str):
    """The stored name of a step or a check, such as `PUBLISH_WORDPRESS_POST`."""


class AddedStepName(str):
    """The name that remit.toml gives a step after an article, such as `wechat_draft`."""


class Timestamp(str):
    """A time as `format_timestamp` or `format_in_zone` writes it."""


class Link(str):
    """A URL on a configured system, which a page shows as a link."""


class Remark(str):
    """One of a status's warnings that only informs, so a page does not call it a warning."""


class Remedy(str):
    """What only a person can do about a problem. Everybody is told, and `remit why` names it as the next step."""


class OptionName(str):
    """An option of the command line, such as `--until`, for which the console's forms have a field."""


class UrlSetting(str):
    """The words for a system's URL in remit.toml. A command that takes the URL as an option names that instead."""


class OffPage(str):
    """Words that a page leaves out, such as the terminal command that shows what the page already shows."""


class ForAgent(OffPage):
    """An instruction to the proposing agent. Neither a page nor a terminal shows it to a person."""


class ForAdministrator(str):
    """A sentence with a step in the terminal or in remit.toml. A page tells other people whom to ask instead."""


class Quotation(str):
    """A user's own words, such as a title. An ID or an option in them is not one that Remit has named."""


def parts_of(text: str) -> tuple[str, ...]:
    """Return the parts of a phrase. Any other text is a single part."""
    return text.parts if isinstance(text, Phrase) else (text,)


def join_phrases(texts: Iterable[str], separator: str = " ") -> str:
    """Join the texts that are not empty, and keep their parts."""
    parts: list[str] = []
    for text in filter(None, texts):
        if parts and separator:
            parts.append(separator)
        parts += parts_of(text)
    joined = Phrase("".join(parts))
    joined.parts = tuple(parts)
    return joined


def phrase(template: str, /, **values: object) -> str:
    """Like `template.format(**values)`, and keep the parts of the values. The template must be Remit's own text."""
    texts: list[str] = []
    for part in parts_of(template):
        if isinstance(part, ForAgent | Remedy | ForAdministrator):
            texts.append(type(part)(part.format(**values)))
            continue
        for literal, name, _format, _conversion in Formatter().parse(part):
            value = values[name] if name else ""
            texts += [literal, value if isinstance(value, str) else str(value)]
    return join_phrases(texts, "")


def with_agent_advice(fact: str, advice: str) -> str:
    """Follow what everybody is told with a sentence that only the agent can act on."""
    return join_phrases((fact, ForAgent(advice)))


def with_remedy(fact: str, remedy: str, advice: str = "") -> str:
    """Follow a fact with what a person can do about it, and then with what the agent can do instead."""
    return join_phrases((fact, Remedy(remedy), ForAgent(advice)))


def marking_terminal_steps(advice: str) -> str:
    """Mark each sentence that needs a terminal. Pages hide those, so a user's words must be a `Quotation`."""
    texts: list[str] = []
    for part in parts_of(advice):
        if type(part) is not str or not re.search(_NEEDS_TERMINAL, part):
            texts.append(part)
            continue
        for sentence in re.split(_SENTENCE_GAP, part):
            texts.append(ForAdministrator(sentence) if re.search(_NEEDS_TERMINAL, sentence) else sentence)
    return join_phrases(texts, "")


def remedy_of(*texts: str) -> str:
    """Return what the texts say that a person can do, or an empty string."""
    remedies = (part for text in texts for part in parts_of(text) if isinstance(part, Remedy))
    return " ".join(dict.fromkeys(remedies))


def for_people(text: str) -> str:
    """Return the text without its instructions to the agent, and without the space before each."""
    kept: list[str] = []
    for part in parts_of(text):
        if not isinstance(part, ForAgent):
            kept.append(part)
        elif kept and kept[-1] == " ":
            kept.pop()
    return join_phrases(kept, "")


def agent_advice_of(text: str) -> str:
    """Return the end of the text that `for_people` leaves out, so that it can be stored beside the whole."""
    kept = for_people(text)
    return text[len(kept) :] if text.startswith(kept) else ""


def naming_url_setting(template: str) -> str:
    """Fill in `{url}` with the setting that has a system's URL."""
    return phrase(template, url=UrlSetting("url in remit.toml"))


def step_names(names: Iterable[str], separator: str = ", ") -> str:
    """List steps by their stored names."""
    return join_phrases(map(StepName, names), separator)


def step_label(name: str) -> str:
    """Format a step name: `PUBLISH_WORDPRESS_POST` becomes "Publish WordPress post"."""
    words = name.lower().split("_")
    return " ".join([_NAMES.get(words[0], words[0].capitalize()), *(_NAMES.get(word, word) for word in words[1:])])


def added_step_label(name: str) -> str:
    """Format the name of a step after an article: `wechat_draft` becomes "WeChat draft"."""
    return step_label(name.replace("-", "_"))


def in_plain_words(text: str) -> str:
    """Replace the stored names of steps in a phrase with the words that a page shows for them."""
    return join_phrases(
        (f'"{step_label(part)}"' if isinstance(part, StepName) else part for part in parts_of(text)), ""
    )


def timestamp(at_ms: int) -> Timestamp:
    """Return Unix milliseconds as a time in UTC."""
    return Timestamp(format_timestamp(at_ms))


def with_review_hint(clause: str) -> str:
    """End a sentence with the command that lists the reviews."""
    return join_phrases((clause, OffPage(": `remit review ls`"), "."), "")
