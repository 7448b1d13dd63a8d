"""Explains a failed read with the recorded condition of its system."""

from _remit.error_codes import ErrorCode
from execution.catalog import Catalog
from execution.store.connection import Connection
from execution.store.fleet import conditions
from execution.views.waits.conditions import Condition, ConditionState, reported_as


def condition_advice(catalog: Catalog, throttle: str, code: str, conn: Connection) -> str:
    """Return the cause, the start and the fix, or an empty string if the read failed for another reason."""
    report = conditions.find(conn, *reported_as(catalog, throttle))
    if report is None or code not in (ErrorCode.SYSTEM_PAUSED, report.code):
        return ""
    condition = Condition.from_report(report)
    if condition.state is ConditionState.SLOW:
        return ""
    return f"Tell the user: {condition.summary}. {condition.advice}"
