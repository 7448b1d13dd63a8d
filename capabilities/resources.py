"""Resource names and the patterns that grant them.

A resource has one to eight segments joined by `/`, as in `site/blog/article-0028`. In a pattern, the last segment may
be `*`, which matches exactly one segment. There are no other wildcards and no decoding, and matching takes linear time.
"""

from dataclasses import dataclass
from typing import Final

from capabilities.identifiers import SEGMENT_CHARS_MAX, is_id, is_segment

SEGMENTS_MAX: Final = 8
RESOURCE_CHARS_MAX: Final = SEGMENTS_MAX * (SEGMENT_CHARS_MAX + 1) - 1
AGENT_PREFIX: Final = "agent:"
_WILDCARD: Final = "*"


def is_resource(text: object) -> bool:
    """Whether this is a concrete resource without a wildcard."""
    return isinstance(text, str) and _valid_path_segments(text) is not None


def is_pattern(text: object) -> bool:
    """A resource, or a resource whose whole last segment is `*`. A lone `*` grants one one-segment name."""
    if not isinstance(text, str):
        return False
    parent, slash, last = text.rpartition("/")
    if last != _WILDCARD:
        return is_resource(text)
    return slash == "" or (is_resource(parent) and parent.count("/") < SEGMENTS_MAX - 1)


def matches(pattern: str, resource: str) -> bool:
    """Whether `pattern` grants the concrete `resource`. False if either is malformed."""
    return is_pattern(pattern) and is_resource(resource) and _pattern_covers(pattern, resource)


def covers(wider: str, narrower: str) -> bool:
    """Whether `wider` grants every resource that `narrower` grants."""
    return is_pattern(wider) and is_pattern(narrower) and _pattern_covers(wider, narrower)


def _pattern_covers(wider: str, narrower: str) -> bool:
    if wider == narrower:
        return True
    parent, _, last = wider.rpartition("/")
    return last == _WILDCARD and narrower.rpartition("/")[0] == parent


def _valid_path_segments(text: str) -> list[str] | None:
    if not text or len(text) > RESOURCE_CHARS_MAX:
        return None
    segments = text.split("/")
    return segments if len(segments) <= SEGMENTS_MAX and all(map(is_segment, segments)) else None


@dataclass(frozen=True, slots=True, kw_only=True)
class QueryScope:
    """Which commands a token may ask about: one decision's, one agent's, or (both None) the whole tenant's.

    `agent` is the full subject (`agent:writer-7`); in the resource its `agent:` is left out, as a segment has no colon.
    """

    dec: str | None = None
    agent: str | None = None

    @property
    def resource(self) -> str:
        """The scope as written in `authorization_details`."""
        if self.dec is not None:
            return f"command/by-dec/{self.dec}"
        if self.agent is not None:
            return f"command/by-agent/{self.agent.removeprefix(AGENT_PREFIX)}"
        return "command/any"

    def includes(self, *, dec: str, agent: str) -> bool:
        """Whether the scope includes a command of this decision and agent (full subject)."""
        if self.dec is not None:
            return dec == self.dec
        return self.agent is None or agent == self.agent


def parse_query_scope(resource: str) -> QueryScope | None:
    """Read one of the three closed forms; None for anything else, wildcards included."""
    match resource.split("/"):
        case ["command", "any"]:
            return QueryScope()
        case ["command", "by-dec", dec] if is_id(dec, "dec"):
            return QueryScope(dec=dec)
        case ["command", "by-agent", name] if is_segment(name):
            return QueryScope(agent=AGENT_PREFIX + name)
        case _:
            return None
