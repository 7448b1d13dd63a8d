"""Tells unfinished and failed work from a finished effect, among the items that a lookup read.

A lookup's `pending` and `failed` conditions decide. Without them, common status words apply, but only to writes that
evidently start a job and to items that `match` excludes: a new order can be "pending" and a new server "running".
"""

import re
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from server.intents.declared.expressions import Expression, Scope, condition_holds, root_names
from server.intents.declared.schema import LookupTable, WriteTable

_STATUS_FIELDS: Final = ("status", "state", "phase")
_PENDING: Final = re.compile(r"pending|queued|waiting|start(ed|ing)|running|processing|in.?progress|requires_action")
_FAILED: Final = re.compile(r"failed|failure|error(ed)?|cancell?ed|aborted|timed.?out")
_JOB_REQUEST: Final = re.compile(
    r"POST .*/(jobs|operations|builds|runs|executions|backups|restores|exports|imports|refunds)/?(\?.*)?"
)


class JobProgress(Enum):
    UNRELATED = auto()
    DONE = auto()
    PENDING = auto()
    FAILED = auto()
    UNCLEAR = auto()
    """It carries this write's key, but the rest of `match` is false for an unknown reason."""


@dataclass(frozen=True)
class JobRules:
    """`is_job`: the write starts work that finishes later. `owns_key`: no other write can have stored its key."""

    lookup: LookupTable
    is_job: bool
    owns_key: bool

    def progress(self, item: Scope) -> JobProgress:
        """Classify one item. Raises BadValue."""
        lookup, matched = self.lookup, condition_holds(self.lookup.match or "`true`", item)
        terms = Expression(lookup.match or "`true`").terms()
        identifying = [term for term in terms if not self._tests_status(term)]
        has_key = self._has_key(terms, item)
        if not (matched or has_key or ((identifying or not lookup.items) and all(t.value(item) for t in identifying))):
            return JobProgress.UNRELATED
        if lookup.pending is not None or lookup.failed is not None:
            failed, pending = (bool(rule and condition_holds(rule, item)) for rule in (lookup.failed, lookup.pending))
        else:
            by_word = self.is_job and len(identifying) == len(terms) if matched else has_key or self.is_job
            failed = by_word and (matched or has_key) and has_failed(item["item"])
            pending = by_word and bool(_PENDING.fullmatch(_job_status(item["item"])))
        if failed or pending:
            return JobProgress.FAILED if failed else JobProgress.PENDING
        return JobProgress.DONE if matched else JobProgress.UNCLEAR if has_key else JobProgress.UNRELATED

    def _has_key(self, terms: list[Expression], item: Scope) -> bool:
        keyed = [term for term in terms if ("key",) in term.references()]
        in_path = not self.lookup.items and "key" in root_names((self.lookup.request or "").partition("?")[0])
        found = all(term.value(item) for term in keyed) if keyed else in_path and bool(_job_status(item["item"]))
        return self.owns_key and found

    def _tests_status(self, term: Expression) -> bool:
        rules = (rule for rule in (self.lookup.pending, self.lookup.failed) if rule)
        declared = {name for rule in rules for name in Expression(rule).references()}
        names = term.references()
        return ("key",) not in names and any(name in declared or name[-1] in _STATUS_FIELDS for name in names)


def starts_job(write: WriteTable, status: object) -> bool:
    """Whether a write is known to start work that finishes later, given the status of its response if there was one."""
    return status == 202 or _JOB_REQUEST.fullmatch(write.request or "") is not None


def has_failed(item: object) -> bool:
    """Whether a job's status is a common word for failure."""
    return _FAILED.fullmatch(_job_status(item)) is not None


def _job_status(item: object) -> str:
    values = map(item.get, _STATUS_FIELDS) if isinstance(item, dict) else ()
    return next((value.lower() for value in values if isinstance(value, str)), "")
