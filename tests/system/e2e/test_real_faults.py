"""Network faults during draft creation and publication on a real WordPress.

Each fault has its own configured site and proxy in front of one WordPress, so all run concurrently. The proxies
verify that WordPress handled each write once.
"""

import contextlib
import re
from collections.abc import AsyncIterator, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pytest

from tests.support.sampling import sampled
from tests.support.services import Mailbox, WordPress, wait_until
from tests.support.wordpress.faults import (
    ARMINGS,
    LOST_BEFORE,
)
from tests.system.e2e.real import (
    RealHome,
    fresh_name,
    mails_of,
    quiescence_s,
    real_home,
    rows_of,
    statuses_of,
    wait_until_taken,
    working,
)
from tests.system.e2e.world import Agent, agent, answer
from tests.testbeds.fault_proxy import Armed, Fault, FaultProxy, fault_proxy_before

CREATE: Final = "POST /wp-json/wp/v2/posts"
DRAFT: Final = "CREATE_WORDPRESS_DRAFT"
PUBLISH: Final = "PUBLISH_WORDPRESS_POST"
REMOVED_MAX_S: Final = 60.0
FOUND_MAX_S: Final = 60.0


AT_DRAFT: Final = sampled(("dropped-before", "front-says-html", "dropped-after", "truncated"), full=(*ARMINGS,))
AT_PUBLICATION: Final = sampled(("reset-before", "error-after-commit", "stalled"), full=(*ARMINGS,))


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """What became of one article. `landed`: how often the site itself answered the write."""

    state: str
    live: bool
    rows: list[str]
    attempts: int
    landed: int | None
    mails: int


class Roads:
    """The articles of one test: one for each site of the home."""

    def __init__(
        self, home: RealHome, site: WordPress, mailbox: Mailbox, writer: Agent, proxies: Mapping[str, FaultProxy]
    ) -> None:
        self.home, self.site, self.mailbox, self.writer, self.proxies = home, site, mailbox, writer, proxies
        self.names = {road: f"{fresh_name()}-{road}" for road in proxies}
        self.commands: dict[str, str] = {}

    async def propose(self, road: str) -> None:
        name = self.names[road]
        article = {"article_id": name, "version": 1, "site": road, "title": f"Road {name}", "notify": ["team"]}
        accepted = await self.writer.call("propose_publish", **article, content=f"By way of {name}.", wait_seconds=0)
        self.commands[road] = answer(accepted)["command_id"]

    async def drafts(self) -> None:
        """Every road's draft waits for approval, and no worker runs."""
        for road in self.proxies:
            await self.propose(road)
        with working(self.home):
            for road in self.proxies:
                assert (await self.writer.settled(self.commands[road]))["state"] == "AWAITING_APPROVAL", road

    async def asked(self, road: str) -> tuple[str, str]:
        """What a person is asked to approve: command and hash."""
        found = answer(await self.writer.call("query_command_status", command_id=self.commands[road]))
        return self.commands[road], found["approval"]["content_hash"]

    def post(self, road: str) -> str:
        """The request line that publishes the road's draft."""
        (row,) = rows_of(self.site, self.names[road])
        return f"{CREATE}/{row.post_id}"

    async def outcome(self, road: str, step: str, match: str | None = None) -> Outcome:
        found = await self.writer.settled(self.commands[road])
        detailed = answer(
            await self.writer.call("query_command_status", command_id=self.commands[road], detail="detailed")
        )
        (attempts,) = (known["attempts"] for known in detailed["steps"] if known["name"] == step)
        return Outcome(
            state=found["state"],
            live=found["live"],
            rows=statuses_of(self.site, self.names[road]),
            attempts=attempts,
            landed=None if match is None else self.proxies[road].landed(match),
            mails=mails_of(self.mailbox, self.names[road]),
        )

    def waited_s(self, road: str, step: str) -> float:
        """Between the first fence and the last."""
        first, *_, last = self.home.fences(self.commands[road], step)
        return (last - first) / 1000.0


@contextlib.asynccontextmanager
async def roads_to(site: WordPress, mailbox: Mailbox, folder: Path, names: Iterable[str]) -> AsyncIterator[Roads]:
    async with contextlib.AsyncExitStack() as stack:
        proxies = {name: stack.enter_context(fault_proxy_before(site.url)) for name in names}
        home = real_home(folder, site, mailbox, {name: proxy.url for name, proxy in proxies.items()})
        home.issue("--uses", str(len(proxies)), "--open", str(len(proxies)))
        writer = await stack.enter_async_context(agent(home, "--no-worker"))
        yield Roads(home, site, mailbox, writer, proxies)


async def test_each_network_fault_during_draft_creation_leaves_one_draft(
    wordpress: WordPress, smtp: Mailbox, tmp_path: Path
) -> None:
    async with roads_to(wordpress, smtp, tmp_path, AT_DRAFT) as roads:
        for road in AT_DRAFT:
            roads.proxies[road].arm(ARMINGS[road](CREATE))
            await roads.propose(road)
        with working(roads.home):
            outcomes = {road: await roads.outcome(road, DRAFT, CREATE) for road in AT_DRAFT}
        assert outcomes == {
            road: Outcome(
                state="AWAITING_APPROVAL",
                live=False,
                rows=["draft"],
                attempts=2 if road in LOST_BEFORE else 1,
                landed=1,
                mails=0,
            )
            for road in AT_DRAFT
        }
        resent = LOST_BEFORE.keys() & AT_DRAFT
        assert min(roads.waited_s(road, DRAFT) for road in resent) >= quiescence_s(wordpress)


async def test_each_network_fault_during_publication_leaves_one_post_and_one_email(
    wordpress: WordPress, smtp: Mailbox, tmp_path: Path
) -> None:
    async with roads_to(wordpress, smtp, tmp_path, AT_PUBLICATION) as roads:
        await roads.drafts()
        lines = {road: roads.post(road) for road in AT_PUBLICATION}
        for road in AT_PUBLICATION:
            roads.proxies[road].arm(ARMINGS[road](lines[road]))
            roads.home.approve_by_hash(*await roads.asked(road))
        with working(roads.home):
            outcomes = {road: await roads.outcome(road, PUBLISH, lines[road]) for road in AT_PUBLICATION}
        assert outcomes == {
            road: Outcome(
                state="SUCCESS",
                live=True,
                rows=["publish"],
                attempts=2 if road in LOST_BEFORE else 1,
                landed=1,
                mails=1,
            )
            for road in AT_PUBLICATION
        }
        assert min(roads.waited_s(road, PUBLISH) for road in AT_PUBLICATION if road in LOST_BEFORE) >= quiescence_s(
            wordpress
        )


@pytest.mark.behaviour("review.removes")
async def test_duplicate_draft_from_a_proxy_replay_is_trashed_after_a_ruling(
    wordpress: WordPress, smtp: Mailbox, tmp_path: Path
) -> None:
    async with roads_to(wordpress, smtp, tmp_path, ["front"]) as roads:
        roads.proxies["front"].arm(Armed(fault=Fault.REPLAY, match=CREATE))
        await roads.propose("front")
        with working(roads.home):
            assert (await roads.outcome("front", DRAFT)).rows == ["draft", "draft"]
            (question,) = roads.home.remit("review", "ls").document["reviews"]
            word = ("review", "rule", question["review_id"], "compensate", "--reason", "one too many")
            assert roads.home.remit(*word, "--operator", "olivia").code == 0
            wait_until(lambda: "trash" in statuses_of(wordpress, roads.names["front"]), timeout_s=REMOVED_MAX_S)
            assert (await roads.outcome("front", DRAFT)).state == "AWAITING_APPROVAL"
        kept, gone = sorted(rows_of(wordpress, roads.names["front"]), key=lambda row: row.post_id)
        assert (kept.status, gone.status) == ("draft", "trash")


LATE: Final = {"twice-the-limit": 2.0, "the-limit": 1.0, "half-the-limit": 0.5}
"""For which part of M the site sleeps before it writes the row. The site itself ends what runs for longer than M."""


@pytest.mark.behaviour("law.quiescence")
@pytest.mark.parametrize("step", [DRAFT, PUBLISH])
async def test_request_of_a_killed_worker_is_not_resent_while_it_may_still_run(
    wordpress: WordPress, smtp: Mailbox, tmp_path: Path, step: str
) -> None:
    async with roads_to(wordpress, smtp, tmp_path, LATE) as roads:
        if step == PUBLISH:
            await roads.drafts()
        with working(roads.home) as worker:
            with contextlib.ExitStack() as approvals:
                for road, part in LATE.items():
                    wordpress.arm_next_write(before_s=part * wordpress.run_s)
                    if step == DRAFT:
                        await roads.propose(road)
                    else:
                        approvals.enter_context(roads.home.approving(*await roads.asked(road)))
                    wait_until_taken(wordpress)
                worker.kill()
            worker.start()
            outcomes = {road: await roads.outcome(road, step) for road in LATE}
        assert_one_each(outcomes, step)
        resent = [road for road, outcome in outcomes.items() if outcome.attempts == 2]
        assert "twice-the-limit" in resent
        assert "half-the-limit" not in resent
        assert min(roads.waited_s(road, step) for road in resent) >= quiescence_s(wordpress)


def assert_one_each(outcomes: Mapping[str, Outcome], step: str) -> None:
    """A request that sleeps for just the limit may be ended or finish: either is right, both together never."""
    published = step == PUBLISH
    expected = ("SUCCESS", True, ["publish"], 1) if published else ("AWAITING_APPROVAL", False, ["draft"], 0)
    assert {road: (o.state, o.live, o.rows, o.mails) for road, o in outcomes.items()} == dict.fromkeys(LATE, expected)


DECLARED_S: Final = 2.0
"""How long a request may run, as the home of this test declares it; the site itself is quicker."""
HELD: Final = {"within": 1.5, "beyond": 3.0}
"""For how many times that long a front holds the request back. The way to the site has a time of its own, so that the
first comes while its attempt still counts as under way."""
READ_AT_ONCE: Final = "stale_s = 0\nclock_s = 0.3\n"


def declare(home: RealHome) -> None:
    """Those numbers for the sites, and that nobody's answers are old."""
    config = home.path / "remit.toml"
    text = re.sub(r"max_run_s = .*(?=\nkey_strategy)", f"max_run_s = {DECLARED_S}", config.read_text())
    config.write_text(re.sub(r"\[(mail|publications)\]\n", rf"\g<0>{READ_AT_ONCE}", text))


@pytest.mark.behaviour("real.held")
async def test_request_delayed_by_a_proxy_applies_once_or_opens_a_duplicate_review(
    wordpress: WordPress, smtp: Mailbox, tmp_path: Path
) -> None:
    async with roads_to(wordpress, smtp, tmp_path, HELD) as roads:
        home, late = roads.home, roads.names["beyond"]
        declare(home)

        def has_gone_on() -> None:
            """The second request made the draft, it was read back, and the step after it is done."""
            wait_until(lambda: late in [row["article_id"] for row in home.publications()], timeout_s=FOUND_MAX_S)

        for road, meanwhile in {"within": lambda: None, "beyond": has_gone_on}.items():
            held = Armed(fault=Fault.HOLD, match=CREATE, delay_s=HELD[road] * DECLARED_S, meanwhile=meanwhile)
            roads.proxies[road].arm(held)
            await roads.propose(road)
        with working(home):
            within = await roads.outcome("within", DRAFT, CREATE)
            assert (within.state, within.rows, within.attempts, within.landed) == ("AWAITING_APPROVAL", ["draft"], 1, 1)
            assert (await roads.outcome("beyond", DRAFT)).state == "AWAITING_APPROVAL"
            wait_until(lambda: roads.proxies["beyond"].landed(CREATE) == 2, timeout_s=FOUND_MAX_S)
            assert home.approve(roads.commands["beyond"]).code == 0
            published = await roads.outcome("beyond", DRAFT)
            assert (published.live, published.rows, published.mails) == (True, ["draft", "publish"], 1)
            wait_until(home.is_asking, timeout_s=FOUND_MAX_S)
        (question,) = home.remit("review", "ls").document["reviews"]
        assert (question["command_id"], question["kind"]) == (roads.commands["beyond"], "DUPLICATE")
        (ghost,) = (row for row in rows_of(wordpress, late) if row.status == "draft")
        facts = home.remit("review", "show", question["review_id"]).document["facts"]
        assert [extra["id"] for extra in facts["extra"]] == [str(ghost.post_id)]
