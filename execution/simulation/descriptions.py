"""Descriptions for the text output of `remit simulate` and `remit prove`. JSON output uses the stable enum values."""

from __future__ import annotations

from typing import Final

from execution.simulation.monitors.witness import Law
from execution.simulation.protocol_model import Drop, Promise

INVARIANTS: Final = {
    Law.WRITE_AHEAD: "The digest of every write is journaled before the write is sent.",
    Law.NO_DUPLICATE: "A step has one effect, however often it is retried.",
    Law.NOTHING_LOST: "An acknowledged command is on disk.",
    Law.ONE_COMMAND: "The same proposal returns the same command.",
    Law.CONVERGES: "Every command finishes, or waits with a stated reason and owner.",
    Law.SUCCESS_IS_TRUE: "SUCCESS means that the effect was read back and matches the approval.",
    Law.UNWOUND_IS_TRUE: "FAILED and COMPENSATED leave no effect behind.",
    Law.NO_LIVE_TRASHED: "Compensation never removes a public post.",
    Law.STOPS_HOLD: "A freeze, revocation or expired authorization stops the next write.",
    Law.WINDOWS_HOLD: "Nothing is published during a freeze window.",
    Law.APPROVED_BYTES: "Only the approved bytes are published.",
    Law.STATUS_IS_TRUE: "Status never claims more than is known.",
    Law.JOURNAL_VERIFIES: "Edits, gaps, reordering and truncation of the journal are detectable.",
    Law.MAIL_ONCE: "An e-mail is sent at most once.",
    Law.DOUBT_NOT_RESENT: "An irreversible write with an unknown outcome is never resent automatically.",
    Law.EPOCHS_RISE: "A worker that lost its lease cannot change the command.",
    Law.OUTAGES_HEAL: "After an outage, commands resume within a minute and finish without an operator.",
    Law.NO_EARLY_RETRY: "Backoff and `Retry-After` are respected.",
    Law.BUDGETS_HOLD: "Retries are bounded.",
    Law.QUARANTINE: "A command that keeps crashing workers is quarantined.",
    Law.TOKEN_USES: "A token is not used more often than it allows.",
    Law.NO_LOST_UPDATE: "A person's edit is not overwritten.",
    Law.LATE_IS_FILED: "A worker that sends after its deadline records that fact.",
    Law.RECEIPTS_KEPT: "A response is recorded even if the worker has lost its lease.",
    Law.GHOSTS_KNOWN: "Every late effect belongs to an attempt that the journal still lists as open.",
    Law.ONE_IS_LEFT: "Removing a duplicate leaves the original intact.",
    Law.FOUND_WAITING: "A late duplicate is reported while its command is still waiting.",
    Law.AUTHORIZED_ONCE: "A reauthorization permits each step once.",
    Law.ONE_DEFINITION: "A command finishes on the saga version it started with.",
    Law.TENANTS_APART: "Tenants neither see nor block each other.",
    Law.WITHDRAWN_ALONE: "A withdrawal unpublishes only the named version.",
    Law.FORWARD_ONLY: "Nothing is undone automatically after the pivot.",
    Law.CONSISTENT: "The data in the order and provisioning systems matches how each command ended.",
    Law.NOTHING_BREAKS: "No background task ends in an unexpected exception.",
}
RULES: Final = {
    Drop.WRITE_AHEAD: "journaling a write before sending it",
    Drop.DOUBT: "treating a timeout as an unknown outcome",
    Drop.LOOK: "a lookup before resending",
    Drop.QUIESCENCE: "waiting for late requests before trusting a lookup",
    Drop.TRANSIT: "allowing for network delay",
    Drop.ALL_ATTEMPTS: "considering every earlier attempt",
    Drop.EPOCH: "blocking a worker that lost its lease",
    Drop.TAKEOVER: "reconciling the writes of a crashed worker",
    Drop.BUDGET: "checking the send deadline",
    Drop.STAMP: "starting the send deadline before the commit",
    Drop.CONNECTION: "connecting before the attempt is journaled",
    Drop.ABANDON: "waiting for late requests before giving up",
    Drop.EVIDENCE: "using a late response",
}
VIOLATIONS: Final = {
    Promise.ONE_EFFECT: "duplicate effect",
    Promise.NO_ORPHAN: "an abandoned write took effect",
    Promise.NO_FALSE_SUCCESS: "success without an effect",
}
