"""Combines what checks and jobs have recorded with what waiting commands have seen."""

from dataclasses import replace

from execution.catalog import Catalog
from execution.store.connection import Connection
from execution.store.fleet import conditions
from execution.store.fleet.conditions import CONTACT, ConditionReport
from execution.views.waits.conditions import Condition, reported_as
from server.runtime.conditions.findings import WORDPRESS
from server.runtime.conditions.waiting import current_outages
from server.runtime.conditions.webhooks import webhook_conditions


def current_conditions(catalog: Catalog, now_ms: int, conn: Connection) -> list[Condition]:
    """Return the condition of each system that does not work, and then the changes to systems that do."""
    recorded = [Condition.from_report(each) for each in conditions.load_all(conn) if _is_configured(catalog, each)]
    own_check_last = sorted(recorded, key=lambda each: each.source == CONTACT)  # it knows more than a job's report
    failing = {each.system: each for each in own_check_last if not each.is_usable}
    for outage in current_outages(catalog, now_ms, conn):
        system = "/".join(filter(None, reported_as(catalog, outage.system)))
        condition = failing.get(system) or Condition.from_code(system, outage.code, outage.since_ms)
        failing[system] = replace(condition, steps=condition.steps + outage.steps, example=outage.example)
    changes = [each for each in recorded if each.system not in failing]
    return [*(failing[system] for system in sorted(failing)), *changes, *webhook_conditions(now_ms, conn)]


def _is_configured(catalog: Catalog, report: ConditionReport) -> bool:
    """A worker deletes the reports of removed systems, but perhaps none has run since."""
    return report.system == WORDPRESS or report.system in catalog.servers
