"""An agent reads a long text and a secret, edits one word and proposes the result. Each kind of system must pass."""

import html
import random
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call

SECRET = "s3cret-0f-the-system"
WITH_SECRET = f"# teh settings\npassword={SECRET}\nworkers=2\n"
MARK = re.compile(r"\[cut[^]]*\]$")
NOTICE = re.compile(r"[Rr]emoves (the last )?[\d,]+ of [\d,]+ (characters|lines)")
MASK_REFUSALS = ("masked_value", "mask_in_arguments", "mask_replaces_secret")
WORDS = ("tea", "leaf", "river", "stone", "market", "garden", "winter", "letter", "window", "harbour", "meadow")


def prose(chars, seed=1):
    """Return a text on one line, with a typo at its start."""
    choose = random.Random(seed).choice
    return ("Fix teh typo. " + " ".join(choose(WORDS) for _ in range(chars // 4)))[: chars - 4] + " END"


def fixed(text):
    assert "teh" in text
    return text.replace("teh", "the")


@dataclass
class System:
    """`read` returns the text as the agent first gets it, and `write` returns the tool and arguments that store one."""

    agent: object
    store: Callable[[str], object]
    stored: Callable[[], str]
    read: Callable[[], Awaitable[str]]
    write: Callable[[str], tuple[str, dict]]
    long_chars: int = 60_000

    async def propose(self, text):
        return await self.agent.propose(*self.write(text))

    async def plan(self, text):
        tool, arguments = self.write(text)
        return await self.agent.plan(call(tool, **arguments))


def is_refused(status, *codes):
    return status.get("state") != "AWAITING_APPROVAL" and any(code in str(status) for code in codes)


async def notices(desk, status):
    """Return the notices of a loss in the terminal, and in the box at the top of the console's page."""
    terminal = await desk.asks("approve", status["command_id"], "--show", as_json=False)
    async with operating(desk) as operator:
        page = await operator.proposal(status)
    box = re.search('<section id="risks".*?</section>', page.text, re.DOTALL)[0]
    screens = (terminal.stdout.replace("|", ""), html.unescape(re.sub("<[^>]*>", "", box)))
    return [found[0] if (found := NOTICE.search(" ".join(screen.split()))) else "" for screen in screens]


async def check_long_text(system):
    """Return the only text that was approved: the whole one, with the typo fixed and the mark meant literally."""
    whole = prose(system.long_chars)
    system.store(whole)
    part = await system.read()
    assert len(part) < len(whole)
    for propose in (system.propose, system.plan):
        assert is_refused(status := await propose(fixed(part)), "cut_text"), status
    # This agent drops the mark, and tidies up the word that was cut in half.
    tidied = MARK.sub("", fixed(part)).rstrip().rpartition(" ")[0] + "."
    for propose, text in ((system.propose, tidied), (system.plan, f"{tidied}..")):
        assert (status := await propose(text))["state"] == "AWAITING_APPROVAL", status
        assert all(found := await notices(system.agent.desk, status)), found
    assert system.stored() == whole

    literal = f"{fixed(whole)} {MARK.search(part)[0] if MARK.search(part) else '[cut]'}"
    status = await system.propose(literal)
    assert not NOTICE.search(await system.agent.page(status))
    assert (await system.agent.approve(status))["state"] == "SUCCESS"
    return literal


async def check_secret(system):
    """A system may also put the secret back by itself."""
    system.store(WITH_SECRET)
    masked = await system.read()
    assert SECRET not in masked
    status = await system.propose(fixed(masked))
    if status.get("state") == "AWAITING_APPROVAL":
        await system.agent.approve(status)
        assert system.stored() == fixed(WITH_SECRET)
        return
    assert is_refused(status, *MASK_REFUSALS), status
    planned = await system.plan(fixed(masked))
    assert is_refused(planned, *MASK_REFUSALS), planned
    assert system.stored() == WITH_SECRET
