"""The gateway refuses a call for each of its reasons, without a transport or a tool that might refuse it first."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from capabilities.access_limits import NO_LIMITS, AccessLimits
from capabilities.details import GrantAction
from capabilities.errors import KeyFileCode, KeyFileError
from execution.proposal import IntakeRefused, Proposal
from server.gateway import gateway as gateway_module
from server.gateway.arguments import CONTENT_BYTES_MAX, QueryCommandStatus
from server.gateway.errors import GatewayRefused, token_file_refusal
from server.gateway.gateway import CALL_CHARS_MAX, Gateway
from server.gateway.request import target_of
from tests.execution.core.rows import row
from tests.system.security.forge import DEC, NOW_S, STRANGER, detail, query_detail, token, verifier, with_details

OWN, FOREIGN, UNKNOWN = (f"cmd_01kb9zq3m4n5p6q7r8s9t0v1w{number}" for number in range(3))
COMMANDS = {OWN: row(OWN, decision_id=DEC), FOREIGN: row(FOREIGN)}
ARTICLE = Proposal(
    intent="propose_publish", site="blog", object_id="article-0028", version=1, arguments={}, content=b"A"
)
TOKEN = token()
FORGED = token(sign=STRANGER.sign)


class FakeJournal:
    """The store and the clock of a gateway."""

    def __init__(self):
        self.revocation = None
        self.limits = NO_LIMITS
        self.refusals = []
        self.elapsed_s = 0
        self.uses = 0

    def now_ms(self):
        return NOW_S * 1000

    def awake_s(self):
        return self.elapsed_s

    async def why_not(self, scopes, **times):
        return self.revocation

    async def revoke(self, scope, reason):
        self.revocation = "revoked"

    async def file_refusal(self, refusal):
        self.refusals.append(refusal.code)

    async def uses_left(self, claims, uses_max):
        return uses_max - self.uses

    async def limits_of(self, agent, decision_id):
        return self.limits

    async def view(self, command_id):
        return COMMANDS.get(command_id)

    async def view_for_agent(self, command_id, expected=None):
        return COMMANDS.get(command_id)

    async def propose(self, proposal, proposer):
        raise IntakeRefused("idempotency_conflict", command_id=proposal.arguments["conflicts_with"])


@pytest.fixture
def journal():
    return FakeJournal()


@pytest.fixture
def gateway(journal):
    return Gateway(
        verifier=verifier(),
        proposals=journal,
        statuses=journal,
        records=journal,
        clock=journal,
        lists=frozenset({"team"}),
        places={GrantAction.PUBLISH: ["blog", "shop"]},
        limits_of=journal.limits_of,
    )


def caller(raw=TOKEN):
    return lambda: verifier().verify(raw, NOW_S)


async def refusal_of(call):
    with pytest.raises(GatewayRefused) as refused:
        await call
    return refused.value.refusal


async def test_a_forged_token_is_refused_over_http_and_from_a_file(gateway, journal):
    over_http = await refusal_of(gateway.authenticate(FORGED))
    from_file = await refusal_of(gateway.authorize(ARTICLE, caller(FORGED)))
    assert journal.refusals == [over_http.code, from_file.code]
    assert over_http == from_file


async def test_a_token_file_that_others_can_read_is_refused(gateway):
    error = KeyFileError(KeyFileCode.OPEN_PERMISSIONS, "token")

    def read_token():
        raise error

    assert await refusal_of(gateway.authorize(ARTICLE, read_token)) == token_file_refusal(error)


async def test_a_tool_that_the_token_lacks_is_refused_before_its_arguments_are_read(gateway):
    reader = caller(with_details(query_detail()))()
    await gateway.check_tool(reader, "query_command_status", {})
    assert (await refusal_of(gateway.check_tool(reader, "propose_publish", {}))).code == "intent_not_granted"


async def test_a_token_in_a_url_is_refused_and_revoked(gateway):
    assert (await refusal_of(gateway.refuse_misplaced_tokens([f"token={TOKEN}"]))).code == "credential_misplaced"
    assert (await refusal_of(gateway.authenticate(TOKEN))).code == "revoked"


@pytest.mark.parametrize(
    ("changes", "code", "field"),
    [
        ({"object_id": "other"}, "resource_not_granted", "article_id"),
        ({"site": "shop"}, "resource_not_granted", "site"),
        ({"site": "removed"}, "unknown_site", "site"),
        ({"arguments": {"notify": ["press"]}}, "unknown_list", "notify"),
        ({"content": bytes(CONTENT_BYTES_MAX + 1)}, "limit_exceeded", "content"),
    ],
)
async def test_a_proposal_outside_the_token_or_the_configuration_is_refused(gateway, changes, code, field):
    limits = detail()["limits"] | {"max_bytes": 2 * CONTENT_BYTES_MAX}
    agent = caller(with_details(detail(resources=["site/blog/article-0028", "site/removed/*"], limits=limits)))
    await gateway.authorize(ARTICLE, agent)
    refusal = await refusal_of(gateway.authorize(replace(ARTICLE, **changes), agent))
    assert (refusal.code, refusal.field) == (code, field)


async def test_a_repeat_needs_its_own_permission(gateway):
    refusal = await refusal_of(gateway.authorize(replace(ARTICLE, repeat_of=OWN), caller()))
    assert refusal.code == "repeat_not_granted"
    assert ARTICLE.object_id not in refusal.fix


async def test_another_agents_command_looks_like_one_that_does_not_exist(gateway):
    assert await gateway.command(QueryCommandStatus(command_id=OWN), caller()) is COMMANDS[OWN]
    foreign = await refusal_of(gateway.command(QueryCommandStatus(command_id=FOREIGN), caller()))
    unknown = await refusal_of(gateway.command(QueryCommandStatus(command_id=UNKNOWN), caller()))
    assert foreign == unknown
    assert foreign.code == "command_not_found"


@pytest.mark.parametrize(("other", "named"), [(OWN, OWN), (FOREIGN, None), (UNKNOWN, None)])
async def test_a_conflict_names_only_a_command_that_the_agent_may_see(gateway, other, named):
    authorized = await gateway.authorize(replace(ARTICLE, arguments={"conflicts_with": other}), caller())
    assert (await refusal_of(gateway.accept(authorized))).command_id == named


async def test_an_accepted_command_that_the_journal_has_lost_is_reported_as_unavailable(gateway):
    assert (await refusal_of(gateway.status_of(SimpleNamespace(command_id=UNKNOWN, root=None)))).code == "unavailable"


async def test_queries_need_a_permission_and_are_limited(gateway):
    assert (await refusal_of(gateway.authorize_query(caller(with_details(detail()))))).code == "query_not_granted"
    agent = caller(with_details(query_detail(limits={"max_uses": 1})))
    await gateway.authorize_query(agent)
    assert (await refusal_of(gateway.authorize_query(agent))).code == "rate_limited"


async def test_polls_of_a_task_are_limited(gateway, monkeypatch):
    monkeypatch.setattr(gateway_module, "TASK_POLLS_MAX", 1)
    await gateway.polled_command(OWN, caller())
    assert (await refusal_of(gateway.polled_command(OWN, caller()))).code == "rate_limited"


async def test_a_slow_request_does_not_outlast_a_revocation(gateway, journal):
    capability = await gateway.authenticate(TOKEN)
    journal.revocation = "revoked"
    journal.elapsed_s += 1
    assert (await refusal_of(gateway.authorize(ARTICLE, lambda: capability))).code == "revoked"
    assert (await refusal_of(gateway.refuse_if_revoked_since(capability, OWN))).code == "revoked"


async def test_a_request_cannot_use_the_check_of_another_one(gateway, journal):
    await gateway.authenticate(TOKEN)
    journal.revocation = "revoked"
    assert (await refusal_of(gateway.authorize(ARTICLE, caller()))).code == "revoked"


async def test_overlapping_requests_are_checked_once_each(gateway, journal):
    first = await gateway.authenticate(TOKEN)
    second = await gateway.authenticate(TOKEN)
    journal.why_not = AsyncMock(return_value=None)
    await gateway.authorize(ARTICLE, lambda: first)
    await gateway.authorize(ARTICLE, lambda: second)
    assert journal.why_not.await_count == 0
    await gateway.authorize(ARTICLE, lambda: first)
    assert journal.why_not.await_count == 1


async def test_a_token_ends_with_its_persons_access(gateway, journal):
    journal.limits = AccessLimits(until_s=NOW_S)
    assert (await refusal_of(gateway.authorize_query(caller()))).code == "expired"


async def test_only_a_valid_token_with_a_use_left_is_told_to_propose_again(gateway, journal):
    kind = target_of(ARTICLE.intent).kind
    assert await gateway.can_propose_again(caller(), kind)
    assert not await gateway.can_propose_again(caller(), "refund")
    assert not await gateway.can_propose_again(caller(FORGED), kind)
    assert not await gateway.can_propose_again(caller(with_details(query_detail())), "plan")
    journal.uses = 1
    assert not await gateway.can_propose_again(caller(), kind)


@pytest.mark.parametrize("is_forged", [True, False])
async def test_refusals_cannot_fill_the_journal(gateway, journal, monkeypatch, is_forged):
    monkeypatch.setattr(gateway_module, "STRANGERS_FILED_MAX" if is_forged else "AGENT_FILED_MAX", 2)
    for _ in range(3):
        await refusal_of(gateway.authorize(replace(ARTICLE, site="shop"), caller(FORGED if is_forged else TOKEN)))
    assert len(journal.refusals) == 2


@pytest.mark.parametrize("texts", [["x" * (CALL_CHARS_MAX + 1)], ["x" * 1_000_000] * 9], ids=["one", "several"])
async def test_an_oversized_call_is_refused_before_its_texts_are_searched(gateway, monkeypatch, texts):
    searched = []
    monkeypatch.setattr(gateway_module, "tokens_in", lambda given: searched.extend(given) or ())
    refusal = await refusal_of(gateway.refuse_leaked_tokens("propose_publish", {"tags": texts}))
    assert (refusal.code, refusal.limit, searched) == ("payload_too_large", CALL_CHARS_MAX, ["tags"])


@pytest.mark.parametrize(("before", "beside"), [(0, 0), (1_000_000, 0), (0, CALL_CHARS_MAX)])
async def test_a_token_in_the_arguments_is_refused_and_revoked(gateway, before, beside):
    given = {"content": f"{'x' * before} My token is {TOKEN}", "excerpt": "x" * beside}
    leak = gateway.refuse_leaked_tokens("propose_publish", given)
    assert (await refusal_of(leak)).code == "credential_in_arguments"
    assert (await refusal_of(gateway.authenticate(TOKEN))).code == "revoked"
