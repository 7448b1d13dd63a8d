"""The behaviours that Remit must show: id → sentence → source. A test that shows one is marked with its id:

    @pytest.mark.behaviour("publish.once")
    def test_...

`tests/repo/test_behaviours.py` holds the tie in both directions: no id without a test, no mark without an id. Threats
(`tests/support/threats.py`) and incidents (`tests/support/incidents.py`) have tables of their own.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final


@dataclass(frozen=True, slots=True, kw_only=True)
class Behaviour:
    sentence: str  # what somebody can observe
    source: str  # the manual's page on the subject, and any threat, incident or public standard that demands it


BEHAVIOURS: Final[Mapping[str, Behaviour]] = MappingProxyType(
    {
        "law.write-ahead": Behaviour(
            sentence="A worker killed around any commit loses nothing and repeats nothing.",
            source="docs/explanations/guarantees.md#lost-responses-and-late-effects",
        ),
        "law.doubt": Behaviour(
            sentence="A lost answer is a doubt that is found out, whatever became of the request.",
            source="docs/explanations/architecture.md#unknown-outcomes",
        ),
        "law.look": Behaviour(
            sentence="Between send and answer a kill repeats nothing: what is there is adopted.",
            source="docs/explanations/architecture.md#unknown-outcomes",
        ),
        "law.quiescence": Behaviour(
            sentence="A request that outlives its client is not sent beside itself.",
            source="docs/explanations/architecture.md#unknown-outcomes",
        ),
        "law.identity": Behaviour(
            sentence="The same intent is the same command, however often and from wherever it is proposed.",
            source="docs/explanations/repeats.md",
        ),
        "law.conflict": Behaviour(
            sentence="The same key with another meaning is a conflict that names the fields; nothing runs.",
            source="docs/explanations/repeats.md",
        ),
        "law.repeat": Behaviour(
            sentence="A deliberate repetition needs leave, names the newest and has keys and effects of its own.",
            source="docs/explanations/repeats.md",
        ),
        "law.epoch": Behaviour(
            sentence="A worker that was stopped before its write adds no effect when it goes on.",
            source="docs/explanations/guarantees.md#crashes-outages-and-upgrades",
        ),
        "law.late-answer": Behaviour(
            sentence="A late answer of a worker that lost its lease is evidence that the owner uses.",
            source="docs/explanations/guarantees.md#lost-responses-and-late-effects",
        ),
        "law.late-effect": Behaviour(
            sentence="What a late answer proves is used or asked about, however long ago its attempt was given up.",
            source="docs/explanations/guarantees.md#lost-responses-and-late-effects",
        ),
        "law.poison": Behaviour(
            sentence="What kills its worker again and again is quarantined, and others flow.",
            source="docs/explanations/guarantees.md#crashes-outages-and-upgrades",
        ),
        "pace.shared": Behaviour(
            sentence="One refusal for load holds back every command to that system; no attempt is spent on it.",
            source="docs/explanations/repeats.md",
        ),
        "pace.bulkhead": Behaviour(
            sentence="A system that hangs delays no command for another, and is not flooded.",
            source="docs/explanations/repeats.md",
        ),
        "law.compensation": Behaviour(
            sentence="What is rejected is undone in reverse, each undoing read back.",
            source="docs/explanations/guarantees.md#outcomes",
        ),
        "reject.because": Behaviour(
            sentence="Agents are told why an approver said no: a code of a closed list, and the approver's words.",
            source="docs/guides/approving.md",
        ),
        "law.pivot": Behaviour(
            sentence="A step that fails for good after the pivot never unpublishes.",
            source="docs/explanations/guarantees.md#outcomes",
        ),
        "law.fence": Behaviour(
            sentence="A revocation stops the very next fence.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "revoke.stops": Behaviour(
            sentence="What waits under a revoked token, decision, agent or client is undone without anybody's answer.",
            source="docs/explanations/security.md#revocation",
        ),
        "revoke.compromise-holds": Behaviour(
            sentence="Under a revoked key or tenant nothing is sent, not even what would undo, until it is reinstated.",
            source="docs/explanations/security.md#revocation",
        ),
        "http.host-approves-nothing": Behaviour(
            sentence="A host that answers, forges, replays and switches tokens approves nothing.",
            source="docs/explanations/security.md#approvers; threat.12; threat.13; threat.14",
        ),
        "issuer.stolen-key": Behaviour(
            sentence="A used token that its issuer never noted is named by doctor.",
            source="docs/guides/keys.md; threat.47",
        ),
        "token.watch": Behaviour(
            sentence="A watched token is renewed in its file until its decision is spent or closed.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "policy.changed": Behaviour(
            sentence="A change of what judged a command holds it until an operator speaks; any other edit does not.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "decision.closed": Behaviour(
            sentence="Under a decision that was closed nothing is accepted any more, though its tokens are out.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "decision.signed": Behaviour(
            sentence="Who opens a decision signs all that it says, and one that says something else is named.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "decision.believed": Behaviour(
            sentence="No token is issued for more than an operator signed who may open decisions now.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "approval.one-open": Behaviour(
            sentence="One gate asks one question at a time, whoever asks at the same moment.",
            source="docs/guides/approving.md",
        ),
        "approval.forged": Behaviour(
            sentence="A yes that no operator who may approve has signed publishes nothing, whatever the database says.",
            source="docs/explanations/security.md#approvers",
        ),
        "operator.key": Behaviour(
            sentence="Whoever acts shows an operator's key: a name, a login or a row in the database is nobody.",
            source="docs/explanations/security.md#approvers",
        ),
        "operator.roles": Behaviour(
            sentence="Who lacks the role for a verb changes nothing with it.",
            source="docs/guides/team.md#roles",
        ),
        "keys.overlap": Behaviour(
            sentence="A rotated key's tokens are accepted until they have expired, and its private half goes then.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "interruption.right-outcome": Behaviour(
            sentence="What comes right before a fence leaves it held, undone, finished or asked about, as it should.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "journal.tampering": Behaviour(
            sentence="An edit, a rewritten end, a cut and an exchange in the journal's file show against a checkpoint.",
            source="docs/explanations/security.md#journal-integrity",
        ),
        "journal.replayed-backup": Behaviour(
            sentence="A backup that is put back shows, at once and after it has grown again, until a person says so.",
            source="docs/explanations/security.md#journal-integrity; threat.45",
        ),
        "journal.inclusion": Behaviour(
            sentence="Somebody who has only the public key can check that events stood in the journal.",
            source="docs/explanations/security.md#journal-integrity",
        ),
        "law.freeze": Behaviour(
            sentence="A freeze holds everything beside the state; lifting it releases.",
            source="docs/guides/troubleshooting.md#stop-all-writes",
        ),
        "authority.anew": Behaviour(
            sentence="Where a grant permits nothing any more, an operator's signature lets one step through, once.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "approval.withdrawn": Behaviour(
            sentence="A yes that is taken back is asked for anew; after its effect was begun a person is asked.",
            source="docs/guides/approving.md",
        ),
        "approval.two-people": Behaviour(
            sentence="What several people must approve goes live with the yes of so many different people.",
            source="docs/guides/approving.md",
        ),
        "authority.revoked-later": Behaviour(
            sentence="What is revoked later takes back what an operator gave anew, used or not.",
            source="docs/explanations/security.md#revocation",
        ),
        "restriction.signed-end": Behaviour(
            sentence="A freeze or revocation whose row is gone holds on until an operator has signed for its end.",
            source="docs/explanations/security.md#revocation",
        ),
        "operator.hold": Behaviour(
            sentence="A held command sends nothing more until it is resumed; others go on.",
            source="docs/reference/cli.md",
        ),
        "operator.plan": Behaviour(
            sentence="Operators see the plan of what they would set in motion; nothing is written.",
            source="docs/reference/cli.md",
        ),
        "preview.true": Behaviour(
            sentence="A preview tells what acceptance would freeze, or refuses what acceptance would refuse.",
            source="docs/reference/cli.md",
        ),
        "card.whole": Behaviour(
            sentence="A definition answers all ten blocks of its card, or it cannot be constructed.",
            source="docs/reference/cli.md",
        ),
        "law.approval": Behaviour(
            sentence="An approval binds the exact bytes of the request that publishes.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "law.four-eyes": Behaviour(
            sentence="Nobody approves what they proposed, whatever they call themselves.",
            source="docs/explanations/security.md#approvers",
        ),
        "law.lost-update": Behaviour(
            sentence="A person's edit is never overwritten: it stops the publication and stays.",
            source="docs/explanations/guarantees.md#publishing",
        ),
        "law.one-transaction": Behaviour(
            sentence="Owners in two processes never both commit on what they saw.",
            source="docs/explanations/guarantees.md#crashes-outages-and-upgrades",
        ),
        "law.durable": Behaviour(
            sentence="What was acknowledged before a kill is there afterwards.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "law.power": Behaviour(
            sentence="What was told or sent before a power cut is on record after it, and the journal is not in doubt.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "store.damaged": Behaviour(
            sentence="A damaged database is told as such by every command, with what to do.",
            source="docs/guides/troubleshooting.md",
        ),
        "store.goes-on": Behaviour(
            sentence="A full disk costs agents a retryable error, and nobody restarts anything once there is room.",
            source="docs/guides/troubleshooting.md",
        ),
        "store.not-ready": Behaviour(
            sentence="A gateway whose journal cannot be written is not ready, until it can be again.",
            source="docs/guides/monitoring.md",
        ),
        "law.incarnation": Behaviour(
            sentence="A copied or restored journal asks people and sends nothing.",
            source="docs/guides/backup-and-upgrade.md#restore",
        ),
        "law.overtaken": Behaviour(
            sentence="Nobody is asked about what a restored journal finds published, and no approval is claimed.",
            source="docs/guides/backup-and-upgrade.md#restore",
        ),
        "law.rulings": Behaviour(
            sentence="A verdict that reality contradicts is refused.",
            source="docs/guides/troubleshooting.md#answer-a-review",
        ),
        "law.address": Behaviour(
            sentence="An article that waits for an address which another one has says so, and goes on after it.",
            source="docs/guides/wordpress.md",
        ),
        "law.answers": Behaviour(
            sentence="A question that comes back after it was answered says so, and some answer ends it.",
            source="docs/explanations/guarantees.md#crashes-outages-and-upgrades",
        ),
        "law.watch": Behaviour(
            sentence="An effect that comes after every declared bound is found, and a person is asked.",
            source="docs/explanations/guarantees.md#lost-responses-and-late-effects",
        ),
        "schedule.spaced": Behaviour(
            sentence="A backlog of scheduled publications is let go one by one, by however many workers.",
            source="docs/guides/wordpress.md#schedule-an-article",
        ),
        "window.waits": Behaviour(
            sentence="What is approved in a freeze window goes live once at its end, and says until when it waits.",
            source="docs/guides/operations.md#block-changes-at-set-times",
        ),
        "window.fence": Behaviour(
            sentence="A freeze window that begins between decision and fence holds, too.",
            source="docs/guides/operations.md#block-changes-at-set-times; threat.15",
        ),
        "window.time-stands-still": Behaviour(
            sentence="No schedule is missed and no approval runs out in a freeze window.",
            source="docs/guides/operations.md#block-changes-at-set-times",
        ),
        "window.withdraw": Behaviour(
            sentence="What is live can be taken down in a freeze window.",
            source="docs/guides/operations.md#block-changes-at-set-times",
        ),
        "window.emergency": Behaviour(
            sentence="An operator's signed word lets one article through a freeze window, and no other.",
            source="docs/guides/operations.md#block-changes-at-set-times",
        ),
        "window.refused": Behaviour(
            sentence="A freeze window that cannot be meant so is refused at start, with its line.",
            source="docs/guides/operations.md#block-changes-at-set-times",
        ),
        "window.told": Behaviour(
            sentence="A freeze window is told before anything is proposed, and while something waits for its end.",
            source="docs/guides/operations.md#block-changes-at-set-times",
        ),
        "policy.risk": Behaviour(
            sentence="No decision and no token is laxer than the risk class that the configuration names.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "archive.once": Behaviour(
            sentence="A version is kept on one branch, however many ask for it at once.",
            source="docs/guides/added-steps.md#archive-purge-and-monitor-articles",
        ),
        "archive.kept": Behaviour(
            sentence="A publication keeps its branch, and asks once for it to be merged where that is configured.",
            source="docs/guides/added-steps.md#archive-purge-and-monitor-articles",
        ),
        "archive.untouched": Behaviour(
            sentence="A branch that somebody pushed to is neither taken for ours nor deleted.",
            source="docs/guides/added-steps.md#archive-purge-and-monitor-articles",
        ),
        "mail.at-most-once": Behaviour(
            sentence="A message is sent at most once, whatever happens to its answer.",
            source="docs/explanations/guarantees.md#lost-responses-and-late-effects",
        ),
        "version.supersedes": Behaviour(
            sentence="A later version takes the place of an earlier one before any of its fences, and waits after it.",
            source="docs/guides/wordpress.md",
        ),
        "cache.accepted-is-not-removed": Behaviour(
            sentence="A purge that was accepted and removed nothing is seen in what readers are served.",
            source="docs/guides/added-steps.md#archive-purge-and-monitor-articles",
        ),
        "cache.purged-again": Behaviour(
            sentence="Whatever happens to a purge, the cache is purged at least once and the article stays published.",
            source="docs/guides/added-steps.md#archive-purge-and-monitor-articles",
        ),
        "cache.unknown-is-said": Behaviour(
            sentence="A purge that fails for good leaves the article published, its cache state said to be unknown.",
            source="docs/guides/added-steps.md#archive-purge-and-monitor-articles",
        ),
        "monitoring.one-check": Behaviour(
            sentence="Whatever happens to a registration, an article has one check, for all its versions.",
            source="docs/guides/added-steps.md#archive-purge-and-monitor-articles",
        ),
        "webhook.at-most-once": Behaviour(
            sentence="A webhook is sent at most once; in doubt a person is told the webhook-id to look for.",
            source="docs/guides/alerts.md",
        ),
        "webhook.signed": Behaviour(
            sentence="A webhook carries a signature that other implementations of the specification accept.",
            source="Standard Webhooks 1.0.0",
        ),
        "webhook.private-addresses": Behaviour(
            sentence="No private address gets a byte of a webhook unless the configuration says so.",
            source="docs/guides/alerts.md; threat.21",
        ),
        "links.gone": Behaviour(
            sentence="A link that provably leads nowhere is shown to a person; one that cannot be judged is not.",
            source="docs/guides/added-steps.md#archive-purge-and-monitor-articles",
        ),
        "links.private-addresses": Behaviour(
            sentence="An article's link to a private address, under whatever name, opens no connection.",
            source="docs/explanations/security.md; threat.21",
        ),
        "article.content": Behaviour(
            sentence="The state of an article is told alike by its list and by every command about it.",
            source="docs/guides/wordpress.md",
        ),
        "article.duties": Behaviour(
            sentence="An ending names what is left to people, and to whom.",
            source="docs/guides/wordpress.md",
        ),
        "inbox.once": Behaviour(
            sentence="A fact from outside is kept once; against an ending it asks a person and changes nothing.",
            source="docs/reference/cli.md#remit-reports",
        ),
        "inbox.evidence": Behaviour(
            sentence="A fact about what is on its way is evidence and moves nothing.",
            source="docs/reference/cli.md#remit-reports",
        ),
        "withdraw.whole": Behaviour(
            sentence="A withdrawal takes the post down, marks the row, writes the incident and corrects, each once.",
            source="docs/guides/wordpress.md#unpublish-an-article",
        ),
        "withdraw.republish": Behaviour(
            sentence="What was withdrawn is published again by a later version over the same post.",
            source="docs/guides/wordpress.md#unpublish-an-article",
        ),
        "withdraw.no-lost-update": Behaviour(
            sentence="A person's edit stops a withdrawal and is kept when it is taken down on their word.",
            source="docs/explanations/guarantees.md#publishing",
        ),
        "real.wordpress": Behaviour(
            sentence="On a real WordPress two versions stand as approved, and a person's edit stops the third.",
            source="docs/guides/wordpress.md",
        ),
        "approve.next": Behaviour(
            sentence="Whoever has read what is to be approved is told the exact commands that say yes and no to it.",
            source="docs/guides/approving.md",
        ),
        "approve.whole-subject": Behaviour(
            sentence="What the approved hash covers is on the approver's screen (ids: --full), and every change.",
            source="docs/guides/approving.md",
        ),
        "review.three-ways": Behaviour(
            sentence="Who rules about a change sees what was approved, what stands there and what would be written.",
            source="docs/guides/troubleshooting.md#answer-a-review",
        ),
        "real.held": Behaviour(
            sentence="A request held in a front makes no second draft within the declared times; beyond, it is found.",
            source="docs/explanations/guarantees.md#limits",
        ),
        "real.plugin": Behaviour(
            sentence="With the shipped plugin a real WordPress refuses a second post and a write over a person's edit.",
            source="docs/guides/wordpress.md",
        ),
        "publish.image": Behaviour(
            sentence="An image that a person stored is published with its article, and an unwound one leaves no file.",
            source="docs/guides/wordpress.md",
        ),
        "mend.whole": Behaviour(
            sentence="What a site left unfinished is finished on that object with the same bytes, once it is quiet.",
            source="docs/explanations/guarantees.md#limits",
        ),
        "demo.counts": Behaviour(
            sentence="Four calls and a kill make one post and one mail.",
            source="docs/reference/cli.md",
        ),
        "input.fuzzed": Behaviour(
            sentence="Whatever a stranger sends ends in an answer or a documented refusal, found with coverage's help.",
            source="docs/explanations/guarantees.md#how-this-is-tested",
        ),
        "content.bounded": Behaviour(
            sentence="No text that an agent proposes keeps a gateway, a worker or an approver's screen busy for long.",
            source="docs/reference/wordpress.md#content; threat.30; threat.51",
        ),
        "tools.pinned": Behaviour(
            sentence="The list of tools is the published one, for everybody and in both eras.",
            source="docs/reference/tools.md; threat.49",
        ),
        "agent.flood": Behaviour(
            sentence="A flood of proposals leaves as many questions for people as its token allows.",
            source="docs/guides/access.md#budgets-and-time-limits; threat.2",
        ),
        "agent.at-once": Behaviour(
            sentence="However many calls one agent makes at once, others are answered.",
            source="docs/guides/access.md#budgets-and-time-limits; threat.2; threat.51",
        ),
        "quota.open": Behaviour(
            sentence="All agents together have no more commands open than their tenant may, whatever their tokens say.",
            source="docs/guides/access.md#budgets-and-time-limits; threat.51",
        ),
        "quota.day": Behaviour(
            sentence="What proposals bring in a day ends at the tenant's quota; the next day it begins anew.",
            source="docs/guides/access.md#budgets-and-time-limits; threat.51",
        ),
        "questions.grouped": Behaviour(
            sentence="Questions that are alike are one line of what waits for people, and hide nothing else.",
            source="docs/guides/alerts.md; incident.71",
        ),
        "questions.told": Behaviour(
            sentence="Of many questions people get one message, and the next only after a while, whoever works.",
            source="docs/guides/alerts.md; incident.71",
        ),
        "approve.many": Behaviour(
            sentence="Many approvals at once are each shown, signed and judged by themselves, at low risk only.",
            source="docs/guides/approving.md; incident.71",
        ),
        "token.returns": Behaviour(
            sentence="A token that is shown after it was spent or revoked is told to operators, once and by its id.",
            source="docs/explanations/security.md; threat.5",
        ),
        "token.clock": Behaviour(
            sentence="A clock that went back brings no expired token back.",
            source="docs/explanations/security.md; threat.43",
        ),
        "clock.back": Behaviour(
            sentence="A clock that went back revives no grant, no approval and no decision, until a person trusts it.",
            source="docs/explanations/security.md; threat.43",
        ),
        "clock.ahead": Behaviour(
            sentence="A clock that jumps ahead for a moment puts an end to nothing.",
            source="docs/explanations/security.md; threat.43",
        ),
        "files.refused": Behaviour(
            sentence="No process stays on a journal, keys or a configuration that others can write.",
            source="docs/explanations/security.md; threat.44",
        ),
        "checkpoints.pivot": Behaviour(
            sentence="A pivot is in an exported checkpoint at once, however seldom checkpoints are made.",
            source="docs/explanations/security.md#journal-integrity",
        ),
        "secrets.nowhere": Behaviour(
            sentence="After a whole publication no token, key or password is anywhere but in its own file.",
            source="docs/explanations/security.md; threat.4; threat.9; threat.25",
        ),
        "operator.proven": Behaviour(
            sentence="A name is no proof: without the operator's key no verb does anything.",
            source="docs/explanations/security.md#approvers",
        ),
        "unattended.published": Behaviour(
            sentence="A program that knows the gateway's address and holds a registered key gets a token and proposes.",
            source="docs/guides/several-machines.md#the-token-endpoint; RFC 9728, RFC 8414, RFC 7523, RFC 9396",
        ),
        "unattended.hostile": Behaviour(
            sentence="A hostile request for a token gets a stable code, and nothing is issued.",
            source="RFC 6749, section 5.2; RFC 7523, section 3",
        ),
        "unattended.unread": Behaviour(
            sentence="Who proves nothing has no configuration and no key read; a changed one counts at once.",
            source="docs/guides/several-machines.md#the-token-endpoint; threat.51",
        ),
        "unattended.once": Behaviour(
            sentence="A client's assertion works once, however many present it and after a restart.",
            source="RFC 7523, section 3",
        ),
        "unattended.decision": Behaviour(
            sentence="A closed decision and a revoked client get no token.",
            source="docs/guides/several-machines.md#the-token-endpoint",
        ),
        "token.hostile": Behaviour(
            sentence="A hostile token is refused with its code and without echo.",
            source="docs/explanations/security.md; RFC 8725",
        ),
        "token.uses": Behaviour(
            sentence="A token for one use is accepted once, by however many processes.",
            source="docs/guides/access.md#budgets-and-time-limits",
        ),
        "wire.clean": Behaviour(
            sentence="Nothing but the protocol reaches stdout.",
            source="MCP, stdio transport",
        ),
        "http.saga": Behaviour(
            sentence="Over HTTP an approved proposal is published once, in both protocol eras.",
            source="docs/guides/several-machines.md#allow-remote-access-without-a-shared-server",
        ),
        "http.another-token": Behaviour(
            sentence="A revoked token is 401 and one that never allows the tool 403, so that hosts fetch another one.",
            source="RFC 6750, section 3.1",
        ),
        "http.apart": Behaviour(
            sentence="Two agents of one HTTP server never see each other's commands.",
            source="docs/explanations/security.md; threat.20",
        ),
        "http.acknowledged": Behaviour(
            sentence="A proposal over HTTP is acknowledged within two seconds while every backend hangs.",
            source="docs/guides/several-machines.md#allow-remote-access-without-a-shared-server; incident.27",
        ),
        "http.hostile": Behaviour(
            sentence="A hostile HTTP request is refused with its code; none ends in a 500 or hangs.",
            source="docs/guides/several-machines.md#allow-remote-access-without-a-shared-server",
        ),
        "connect.saga": Behaviour(
            sentence="Through `remit connect` an approved proposal is published once.",
            source="docs/guides/several-machines.md#allow-remote-access-without-a-shared-server",
        ),
        "connect.unknown": Behaviour(
            sentence="A proposal whose answer was lost on the way is told as not known, and is sent once.",
            source="docs/guides/several-machines.md#allow-remote-access-without-a-shared-server",
        ),
        "connect.token-file": Behaviour(
            sentence="Whatever is wrong with a token file is the answer of the call; the process goes on.",
            source="docs/guides/several-machines.md#allow-remote-access-without-a-shared-server",
        ),
        "hosts.configured": Behaviour(
            sentence="The configuration printed for each host parses, and its command starts and serves.",
            source="docs/guides/clients.md",
        ),
        "metrics.true": Behaviour(
            sentence="What Prometheus is told agrees with what happened, and names nobody.",
            source="docs/guides/monitoring.md; threat.52",
        ),
        "mcp.conformance": Behaviour(
            sentence="What the MCP conformance suite demands of such a server passes; the rest has a written reason.",
            source="MCP 2026-07-28 and 2025-11-25, conformance requirements",
        ),
        "mcp.older-clients": Behaviour(
            sentence="Older MCP clients publish once over stdio and HTTP.",
            source="docs/guides/clients.md",
        ),
        "mcp.inspector": Behaviour(
            sentence="The Inspector lists and calls the tools.",
            source="docs/guides/clients.md",
        ),
        "trace.linked": Behaviour(
            sentence="The trace of a proposal is kept and shown with it, and later work is linked to it.",
            source="MCP, _meta; W3C Trace Context; OpenTelemetry, links",
        ),
        "http.killed": Behaviour(
            sentence="A gateway killed while agents propose loses nothing it acknowledged and counts every use once.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "http.end": Behaviour(
            sentence="A gateway that ends answers who waits, and what it acknowledged is on disk.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "upgrade.finishes": Behaviour(
            sentence="A release that changes a saga finishes what began before it by the definition it began with.",
            source="docs/explanations/guarantees.md#crashes-outages-and-upgrades",
        ),
        "upgrade.overlap": Behaviour(
            sentence="Processes are replaced one by one, and one that is told to end strands nothing.",
            source="docs/guides/backup-and-upgrade.md#upgrade",
        ),
        "upgrade.foretold": Behaviour(
            sentence="Before a release is put in place it names what it could not finish.",
            source="docs/guides/backup-and-upgrade.md#upgrade",
        ),
        "doctor.finds": Behaviour(
            sentence="What is broken about an installation is named, with what to do about it.",
            source="docs/guides/troubleshooting.md",
        ),
        "audit.finds": Behaviour(
            sentence="A publication that vanished after its success is found, asked about, and no longer called live.",
            source="docs/reference/cli.md",
        ),
        "audit.orphans": Behaviour(
            sentence="What belongs to no command is asked about once, and never removed by Remit.",
            source="docs/reference/cli.md",
        ),
        "audit.scheduled": Behaviour(
            sentence="Of several workers one audits at a time, and what is new is asked and told once.",
            source="docs/reference/cli.md",
        ),
        "bundle.clean": Behaviour(
            sentence="A support bundle holds no secret and, unless asked for, no content, wherever they were planted.",
            source="docs/guides/troubleshooting.md#report-a-bug; threat.25; incident.73",
        ),
        "journal.archived": Behaviour(
            sentence="What left the journal is answered, deduplicated, proven, read and brought back as if it had not.",
            source="docs/guides/operations.md#free-disk-space; incident.87",
        ),
        "journal.archived-whole": Behaviour(
            sentence="An archiving that is killed loses nothing, and the next one leaves no event in two places.",
            source="docs/guides/operations.md#free-disk-space; incident.87",
        ),
        "content.stays-erased": Behaviour(
            sentence="Erased content that a backup brings back is erased again before anything else is done.",
            source="docs/guides/history.md#erase-personal-data; incident.88",
        ),
        "content.erased": Behaviour(
            sentence="Erased content stands in no file of the journal any more, and every chain verifies.",
            source="docs/guides/history.md#erase-personal-data; incident.88",
        ),
        "content.erased-in-archives": Behaviour(
            sentence="Erased content stands in no archive in the folder either, whatever the journal knows of that.",
            source="docs/guides/history.md#erase-personal-data; incident.88",
        ),
        "watch.follows": Behaviour(
            sentence="Whoever watches a command sees every event in order, and its end by the exit code.",
            source="docs/reference/cli.md",
        ),
        "people.first-look": Behaviour(
            sentence="At a first look people are told what was decided, sent and seen; programs are told everything.",
            source="docs/reference/cli.md",
        ),
        "people.help": Behaviour(
            sentence="Help cuts nothing, tells verbs by what people want, and shows examples that work.",
            source="docs/reference/cli.md",
        ),
        "review.case": Behaviour(
            sentence="Whoever must rule is shown object, versions, records, attempts, and what each verdict would do.",
            source="docs/guides/troubleshooting.md#answer-a-review",
        ),
        "review.removes": Behaviour(
            sentence="Of two objects of ours people have the one removed that has no receipt, unless it was edited.",
            source="docs/explanations/guarantees.md#lost-responses-and-late-effects",
        ),
        "review.finds-late": Behaviour(
            sentence="A second draft that comes long after its request is asked about while the approval is awaited.",
            source="docs/explanations/guarantees.md#lost-responses-and-late-effects",
        ),
        "review.many": Behaviour(
            sentence="Many rulings are previewed, limited and paced, and each is put to the facts by itself.",
            source="docs/guides/troubleshooting.md#answer-a-review; incident.90",
        ),
        "console.approves": Behaviour(
            sentence="What an operator signs at the console counts like what they sign at the command line.",
            source="docs/guides/approving.md#log-in-to-the-console",
        ),
        "console.needs": Behaviour(
            sentence="The console opens on what needs a person, and a flood of what is alike hides nothing else.",
            source="docs/guides/approving.md#log-in-to-the-console; threat.2",
        ),
        "console.acts": Behaviour(
            sentence="Whatever is done at the console is signed, kept with its signature, and told by `remit acts`.",
            source="docs/guides/approving.md#log-in-to-the-console",
        ),
        "console.browser": Behaviour(
            sentence="In a real browser an operator logs in with a key that nobody can read back, and approves.",
            source="docs/guides/approving.md#log-in-to-the-console",
        ),
        "supply.audited": Behaviour(
            sentence="A known vulnerability of what is pinned fails the audit, and so does a service that is silent.",
            source="docs/explanations/security.md#dependencies; threat.48",
        ),
        "readme.front": Behaviour(
            sentence="Behind the front that the manual shows an agent elsewhere reaches the gateway over TLS.",
            source="docs/guides/several-machines.md#only-the-gateway",
        ),
        "answers.honest": Behaviour(
            sentence="No answer to an agent reads as published when it is not, or as failed when something exists.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "readme.commands": Behaviour(
            sentence="Every command of the README does what it says.",
            source="README.md",
        ),
        "readme.transcript": Behaviour(
            sentence="The README's transcript publishes its article, and only after the approval.",
            source="README.md",
        ),
        "readme.pipeline": Behaviour(
            sentence="A bot's approved articles are published and checked, and its webhook gets their URLs.",
            source="README.md#publish-articles-from-a-pipeline",
        ),
        "readme.database": Behaviour(
            sentence="An approved change of rows runs and is undone, and the owner's password is not kept.",
            source="README.md#change-a-database-from-a-chat",
        ),
        "readme.bad-night": Behaviour(
            sentence="One approval undoes an agent's work, and its page first lists what stays.",
            source="README.md#undo-a-bad-night",
        ),
        "readme.no-undo": Behaviour(
            sentence="A change of rows without a key, or of what Kubernetes cannot restore, says that it has no undo.",
            source="README.md#what-each-system-gets",
        ),
        "readme.isolation": Behaviour(
            sentence="Under an isolated service, the agent's account can only read and propose.",
            source="README.md#limits",
        ),
        "readme.undo-period": Behaviour(
            sentence="An undo is possible for 30 days.",
            source="README.md#limits",
        ),
        "readme.no-schema-changes": Behaviour(
            sentence="A statement that changes the schema is refused.",
            source="README.md#limits",
        ),
        "request.once": Behaviour(
            sentence="A request ID has one effect, however it is retried.",
            source="docs/explanations/guarantees.md#outcomes",
        ),
        "calls.in-order": Behaviour(
            sentence="An agent's calls of a wrapped server run one at a time and in order.",
            source="docs/explanations/guarantees.md#order-plans-and-undo",
        ),
        "rows.take-turns": Behaviour(
            sentence="Changes to the same rows take turns.",
            source="docs/explanations/guarantees.md#order-plans-and-undo",
        ),
        "plan.signed-calls": Behaviour(
            sentence="A plan's signed calls take effect once each and in order, and are undone in reverse.",
            source="docs/explanations/guarantees.md#order-plans-and-undo",
        ),
        "plan.partly-done": Behaviour(
            sentence="A plan that fails after its point of no return, or whose undo is refused, is not rolled back.",
            source="docs/explanations/guarantees.md#order-plans-and-undo",
        ),
        "undo.keeps-changes": Behaviour(
            sentence="An undo overwrites no later change, and warns where it cannot tell.",
            source="docs/explanations/guarantees.md#order-plans-and-undo",
        ),
        "mail.resent-by-ruling": Behaviour(
            sentence="A lost email is sent again once an operator rules that it did not arrive.",
            source="docs/explanations/guarantees.md#lost-responses-and-late-effects",
        ),
        "outage.heals": Behaviour(
            sentence="After an outage, a command finishes with one effect and without an operator.",
            source="docs/explanations/guarantees.md#crashes-outages-and-upgrades",
        ),
        "outcomes.heard": Behaviour(
            sentence="An agent's webhook hears how each proposal ended.",
            source="docs/explanations/guarantees.md#crashes-outages-and-upgrades",
        ),
        "failover.synchronous": Behaviour(
            sentence="A failover to a synchronous standby loses no command.",
            source="docs/explanations/guarantees.md#the-five-that-matter-most",
        ),
        "tenants.apart": Behaviour(
            sentence="Tenants neither share commands nor wait for each other.",
            source="docs/explanations/guarantees.md#authorization-and-the-record",
        ),
        "reads.hold": Behaviour(
            sentence="A write does not replace a value that changed since a read which Remit can trace.",
            source="docs/explanations/guarantees.md#limits",
        ),
        "key.lifetime": Behaviour(
            sentence="A request is resent only while its idempotency key is trusted.",
            source="docs/explanations/guarantees.md#limits",
        ),
    }
)
