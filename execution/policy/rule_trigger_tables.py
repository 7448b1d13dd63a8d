"""Limits a rule to the tables whose rows a database's triggers could update or delete when it was signed.

The rules of releases up to 0.14.0 list none. Remit looks those tables up once after the upgrade, and keeps them in the
journal. That list needs no signature, because it only narrows a rule.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.signed_changes import own_lists
from execution.store.connection import Connection
from execution.store.fleet import periodic_jobs


def altered_tables(subject: Mapping[str, Any]) -> list[str]:
    """Return the `ChangeList.altered` of the preview in an approval's subject."""
    previews = [PreviewData.of(result["data"]) for result in subject.get("facts", {}).values()]
    lists = own_lists([each for each in previews if each.facts_json is not None])
    return [name for each in lists if each is not None for name in each.altered]


def trigger_mismatch(listed: Collection[str] | None, subject: Mapping[str, Any]) -> str | None:
    """Return why the call's triggers reach further than a rule's list, or None. A rule without a list has no limit."""
    if listed is None:
        return None
    others = [name for name in altered_tables(subject) if name not in listed]
    if not others:
        return None
    return f"triggers can update or delete rows of {', '.join(others)}, which it does not list"


def kept_tables(conn: Connection, rule_id: str, places: Collection[str]) -> dict[str, list[str]]:
    """Return the lists of an earlier release's rule, for the places that have been looked up."""
    runs = {place: periodic_jobs.last_run(conn, _job_name(rule_id, place)) for place in places}
    return {place: json.loads(run.result) for place, run in runs.items() if run is not None}


def keep_tables(conn: Connection, rule_id: str, place: str, tables: Sequence[str], *, now_ms: int) -> None:
    """Store such a list, unless another process has been first."""
    periodic_jobs.record_once(conn, _job_name(rule_id, place), now_ms=now_ms, result=json.dumps(tables))


def _job_name(rule_id: str, place: str) -> str:
    return f"trigger_tables:{rule_id}:{place}"
