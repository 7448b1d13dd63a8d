"""Descriptions for the text output of `remit simulate` and `remit prove`. JSON output uses the stable enum values."""

from typing import Final

from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.protocol_model import ModelInvariant, OptionalLaw

INVARIANTS: Final = {
    Invariant.WRITE_AHEAD: "The digest of every write is journaled before the write is sent.",
    Invariant.NO_DUPLICATE: "A step has one effect, however often it is retried.",
    Invariant.NOTHING_LOST: "An acknowledged command is on disk.",
    Invariant.ONE_COMMAND: "The same proposal returns the same command.",
    Invariant.CONVERGES: "Every command finishes, or waits with a stated reason and owner.",
    Invariant.SUCCESS_IS_TRUE: "SUCCESS means that the effect was read back and matches the approval.",
    Invariant.UNWOUND_IS_TRUE: "FAILED and COMPENSATED leave no effect behind.",
    Invariant.NO_LIVE_TRASHED: "Compensation never removes a public post.",
    Invariant.STOPS_HOLD: "A freeze, revocation or expired authorization stops the next write.",
    Invariant.WINDOWS_HOLD: "Nothing is published during a freeze window.",
    Invariant.APPROVED_BYTES: "Only the approved bytes are published.",
    Invariant.STATUS_IS_TRUE: "Status never claims more than is known.",
    Invariant.JOURNAL_VERIFIES: "Edits, gaps, reordering and truncation of the journal are detectable.",
    Invariant.MAIL_ONCE: "An e-mail is sent at most once.",
    Invariant.DOUBT_NOT_RESENT: "An irreversible write with an unknown outcome is never resent automatically.",
    Invariant.EPOCHS_RISE: "A worker that lost its lease cannot change the command.",
    Invariant.OUTAGES_HEAL: "After an outage, commands resume within a minute and finish without an operator.",
    Invariant.NO_EARLY_RETRY: "Backoff and `Retry-After` are respected.",
    Invariant.BUDGETS_HOLD: "Retries are bounded.",
    Invariant.QUARANTINE: "A command that keeps crashing workers is quarantined.",
    Invariant.TOKEN_USES: "A token is not used more often than it allows.",
    Invariant.NO_LOST_UPDATE: "A person's edit is not overwritten.",
    Invariant.LATE_IS_FILED: "A worker that sends after its deadline records that fact.",
    Invariant.RECEIPTS_KEPT: "A response is recorded even if the worker has lost its lease.",
    Invariant.GHOSTS_KNOWN: "Every late effect belongs to an attempt that the journal still lists as open.",
    Invariant.ONE_IS_LEFT: "Removing a duplicate leaves the original intact.",
    Invariant.FOUND_WAITING: "A late duplicate is reported while its command is still waiting.",
    Invariant.AUTHORIZED_ONCE: "A reauthorization permits each step once.",
    Invariant.ONE_DEFINITION: "A command finishes on the saga version it started with.",
    Invariant.TENANTS_APART: "Tenants neither see nor block each other.",
    Invariant.WITHDRAWN_ALONE: "A withdrawal unpublishes only the named version.",
    Invariant.FORWARD_ONLY: "Nothing is undone automatically after the pivot.",
    Invariant.CONSISTENT: "The data in the order and provisioning systems matches how each command ended.",
    Invariant.IN_ORDER: "An agent's approved calls of a wrapped server run one at a time, in the order proposed.",
    Invariant.SELECTION_HOLDS: "When a call fails, the later calls that were approved with it are held.",
    Invariant.TAKES_TURNS: (
        "Changes to the same rows are sent one at a time, and none fails only because another has outdated its "
        "preview, unless it replaces a value that its agent had read."
    ),
    Invariant.READS_HOLD: "A write does not replace a value that someone else has changed since its agent read it.",
    Invariant.RULE_KEEPS_CHANGES: (
        "A rule approves a new preview only for an update that builds on what the other commands wrote."
    ),
    Invariant.PLAN_IS_SIGNED: "A plan sends only the calls that its signature covers, even from an altered journal.",
    Invariant.PLAN_IN_ORDER: (
        "A plan's calls take effect once each and in order, and are undone in reverse. After a restore, a person can "
        "let calls that were rolled back run again."
    ),
    Invariant.PLAN_IS_TRUE: "A plan that succeeded made every call, and one that failed left nothing behind.",
    Invariant.RULES_COVER_CALLS: "Each call of a plan that nobody signed has a valid rule or signature of its own.",
    Invariant.RULES_UNDO_NOTHING: "No finished call of a plan that rules started is undone without a person.",
    Invariant.ONE_PER_REQUEST: "A request ID has at most one effect, and never gets the success of another request.",
    Invariant.UNDO_KEEPS_CHANGES: "An undo never overwrites a later change.",
    Invariant.OUTCOMES_HEARD: "An agent's webhook hears at least once how each of its commands ended.",
    Invariant.NOTHING_BREAKS: "No background task ends in an unexpected exception.",
}
RULES: Final = {
    OptionalLaw.WRITE_AHEAD: "journaling a write before sending it",
    OptionalLaw.DOUBT: "treating a timeout as an unknown outcome",
    OptionalLaw.LOOK: "a lookup before resending",
    OptionalLaw.QUIESCENCE: "waiting for late requests before trusting a lookup",
    OptionalLaw.TRANSIT: "allowing for network delay",
    OptionalLaw.ALL_ATTEMPTS: "considering every earlier attempt",
    OptionalLaw.EPOCH: "blocking a worker that lost its lease",
    OptionalLaw.TAKEOVER: "reconciling the writes of a crashed worker",
    OptionalLaw.BUDGET: "checking the send deadline",
    OptionalLaw.STAMP: "starting the send deadline before the commit",
    OptionalLaw.CONNECTION: "connecting before the attempt is journaled",
    OptionalLaw.ABANDON: "waiting for late requests before giving up",
    OptionalLaw.EVIDENCE: "using a late response",
}
VIOLATIONS: Final = {
    ModelInvariant.ONE_EFFECT: "duplicate effect",
    ModelInvariant.NO_ORPHAN: "an abandoned write took effect",
    ModelInvariant.NO_FALSE_SUCCESS: "success without an effect",
}
