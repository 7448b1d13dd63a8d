"""Counts the effects in the sandbox and compares them with the expected counts."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Any, Final

from server.simulation.demo.processes import DemoProcess

WORDPRESS: Final = " /wp-json/"


@dataclass(frozen=True, slots=True, kw_only=True)
class DemoCounts:
    """Calls and kills that a tool received, and the effects it caused in the sandbox."""

    calls: int
    kills: int
    posts_published: int
    emails: int
    wordpress_writes: int


EXPECTED: Final = DemoCounts(calls=4, kills=1, posts_published=1, emails=1, wordpress_writes=2)
"""One post and one email regardless of retries. The two writes create the draft and publish it."""

_WORDS: Final = {
    "calls": "calls by the agent",
    "kills": "processes killed",
    "posts_published": "posts published",
    "emails": "e-mails sent",
    "wordpress_writes": "writes WordPress accepted",
}


def count_effects(calls: int, tools: Sequence[DemoProcess], effects: Any) -> DemoCounts:
    """Build the counts from the tool's processes and the sandbox's `effects` report."""
    return DemoCounts(
        calls=calls,
        kills=sum(tool.was_killed for tool in tools),
        posts_published=sum(post["status"] == "publish" for post in effects["posts"]),
        emails=len(effects["messages"]),
        wordpress_writes=sum(n for line, n in effects["writes"].items() if WORDPRESS in line),
    )


def unexpected_counts(remit: DemoCounts, naive: DemoCounts, expected: DemoCounts = EXPECTED) -> list[str]:
    """List unexpected counts. The naive tool must have received as many calls and produced duplicates."""
    wanted, found, other = asdict(expected), asdict(remit), asdict(naive)
    wrong = [
        f"{_WORDS[name]}: {found[name]} instead of {wanted[name]}" for name in wanted if found[name] != wanted[name]
    ]
    if naive.calls != expected.calls:
        wrong.append(f"naive tool, {_WORDS['calls']}: {naive.calls} instead of {expected.calls}")
    effects = ("posts_published", "emails")
    wrong += [f"naive tool, {_WORDS[name]}: only {other[name]}" for name in effects if other[name] <= wanted[name]]
    return wrong


def format_scoreboard(remit: DemoCounts, naive: DemoCounts) -> list[str]:
    """Format the scoreboard as lines of text."""
    left, right = asdict(remit), asdict(naive)
    heading = f"{'':28}{'Remit':>8}{'naive tool':>14}"
    return [heading, *(f"{_WORDS[name]:28}{left[name]:>8}{right[name]:>14}" for name in left)]
