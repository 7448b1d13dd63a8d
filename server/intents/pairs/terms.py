"""What a page has promised about the guard of its call. It is signed with the diff, and every later read follows it."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, Final

from execution.core.calls.check_fields import PreviewData

UNGUARDED_MAX: Final = 20
"""The page must name each field that is not guarded. If more have changed, all stay guarded."""
_STORED_IF_SET: Final = (
    *("has_declared_undo", "is_creation", "sorts_keys", "is_unsteady", "added_to"),
    *("may_be_handle", "omitted_references"),
)
_MATCHING: Final = 2
"""The version of the rules that match arguments with fields. The first was not recorded."""


@dataclass(frozen=True, kw_only=True)
class Terms:
    """Before there is a page, only `accepted_at_ms` is known.

    is_former: release 0.8.0 made the page, so the call is guarded as that release guarded it.
    is_whole: the whole object is guarded, and not only the fields that the call sets.
    is_part: the arguments say where in a text the content goes. None until there is a page.
    unguarded: the paths of values that may change, such as `stats.polled_at`.
    is_waived: the approver has asked to leave some of those out.
    unguarded_words: the addresses of the request IDs and timings in the sentences of a raw response.
    sorts_keys: the order of keys in the dictionaries that its texts contain is not guarded.
    is_unsteady: the page's two reads differed in something that stays guarded.
    added_to: the sizes of the lists and counters that the call only adds to, by their labels. Others may add there too.
    location: the labels of the values beside the object that say where it is, such as `tag`.
    identity: the digest of those values and the object's lasting IDs, or empty if it has neither.
    list_length: how many members the list had in which the object was found.
    conditions: the arguments that Remit adds to the write, by their paths.
    has_declared_undo: the page has promised the calls of the pair's `undo`.
    is_creation: the object did not exist, so those calls may delete it, and the undo compares all of it.
    may_be_handle: its address is like `deck_1`, which a server that has restarted may give to a similar object.
    has_former_matching: a release up to 0.12.0 made the page, and recognized fewer wrappers and references.
    omitted_references: the labels of those that the call may reset, and for each whether an undo can send it.
    digests: one for each guarded value. They tell which values have changed.
    """

    accepted_at_ms: int = 0
    is_former: bool = False
    is_whole: bool = False
    is_part: bool | None = None
    unguarded: tuple[str, ...] = ()
    is_waived: bool = False
    unguarded_words: tuple[str, ...] = ()
    sorts_keys: bool = False
    is_unsteady: bool = False
    added_to: Mapping[str, int] = field(default_factory=dict)
    location: tuple[str, ...] = ()
    identity: str = ""
    list_length: int = 0
    conditions: Mapping[str, Any] = field(default_factory=dict)
    has_declared_undo: bool = False
    is_creation: bool = False
    may_be_handle: bool = False
    has_former_matching: bool = False
    omitted_references: Mapping[str, bool] = field(default_factory=dict)
    digests: frozenset[str] = frozenset()

    @staticmethod
    def signed_in(result: Mapping[str, Any]) -> Terms:
        """Return the terms in the result of a check."""
        preview = PreviewData.of(result)
        return Terms.from_document(preview.guard_terms, frozenset((preview.kept_digests or "").split()))

    @staticmethod
    def from_document(document: Mapping[str, Any] | None, digests: frozenset[str] = frozenset()) -> Terms:
        """Release 0.8.0 stored no terms."""
        if document is None:
            return Terms(is_former=True, has_former_matching=True)
        values = dict(document)
        values["has_former_matching"] = values.pop("matching", None) is None
        values["unguarded"] = tuple(document["unguarded"])
        values["location"] = tuple(document.get("location", ()))
        values["unguarded_words"] = tuple(document.get("unguarded_words", ()))
        return Terms(**values, digests=digests)

    def to_document(self) -> dict[str, Any]:
        document = asdict(self)
        document["unguarded"] = list(self.unguarded)
        document["location"] = list(self.location)
        if not self.location:  # release 0.9.0 signed its terms without this key
            del document["location"]
        document["unguarded_words"] = list(self.unguarded_words)
        if not self.unguarded_words:
            del document["unguarded_words"]
        for name in _STORED_IF_SET:
            if not document[name]:
                del document[name]
        if not document.pop("has_former_matching"):
            document["matching"] = _MATCHING
        del document["is_former"]
        del document["digests"]  # they have their own field, which plans compare
        return document
