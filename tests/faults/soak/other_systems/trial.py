"""Adds checks of the page's truth to the everyday jobs, and records what Remit showed and said."""

import asyncio
import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from tests.server.console.visitor import text
from tests.server.setup.wrapping.profiled import approved
from tests.server.setup.wrapping.selections import key_file
from tests.support.wrapping.jobs.checks import Findings, Job, Trial, _contents

SETTLING_MAX_S = 600
"""If the read does not show a lost write, Remit waits five minutes for it before it asks a person."""
_HEADINGS = r'<h1.*?</h1>|<h3><span class="number">.*?</h3>'
_REMOVED = r'<span class="del">.*?</span>'
_RISKS = r'<section id="risks".*?</section>'
_DENIALS = r"did not store|still show|nothing had changed|also lost values"


@dataclass(frozen=True, kw_only=True)
class CheckedJob(Job):
    """`replaced` may be anywhere on the page, because a write to a part has no diff. The arguments must not have it.

    kept: a text that the job leaves in the system, although its read may suggest that it is removed.
    option: an argument that makes the job change another object than its read shows.
    meanwhile: what the system does by itself while the proposal waits. The job must run, if need be after a waiver.
    unsettle: makes the object one that the system changes by itself.
    is_creation: the job replaces nothing, so only its page and its status are checked.
    """

    kept: str = ""
    option: str = ""
    meanwhile: Callable = lambda target: None
    unsettle: Callable = lambda target: None
    is_creation: bool = False


@dataclass(kw_only=True)
class RecordedTrial(Trial):
    """The check "ran" fails if a job that nobody disturbed did not succeed.

    A lost response restarts the server and can take minutes. `is_quick` leaves out that check and the undo.
    """

    record: Path
    desk: object
    waived: list = field(default_factory=list)
    is_quick: bool = False

    @property
    def checks(self):
        return ("shown", "guarded") if self.is_quick else ("shown", "guarded", "recovered", "undone")

    def __post_init__(self):
        send = self.agent.send

        async def recorded_send(name, given):
            status = await send(name, given)
            if status.get("next_action") != "wait":
                self._write(f"{name} {json.dumps(given)}", json.dumps(status))
            return status

        async def settled(status):
            async with asyncio.timeout(SETTLING_MAX_S):
                while True:
                    query = {"command_id": status["command_id"], "wait_seconds": 20}
                    status = await recorded_send("query_command_status", query)
                    if status["next_action"] != "wait":
                        return status

        self.agent.send = recorded_send
        self.agent.settled = settled

    def _write(self, heading, body):
        with self.record.open("a") as file:
            file.write(f"--- {heading}\n{body}\n")

    async def run(self, job):
        self._write("JOB", job.name)
        findings = Findings() if job.is_creation else await super().run(job)
        await self._check_undisturbed(job, findings)
        self._write("FINDINGS", findings)
        return findings

    async def _page(self, status):
        page = await self.operator.proposal(status)
        self._write("PAGE", text(page).partition("All signed fields")[0])
        return page

    async def _check_page_and_guard(self, job, findings):
        target = job.create()
        status = await self.propose(*job.calls(target))
        page = await self._page(status)
        is_shown = job.named in _contents(_HEADINGS, page) and job.replaced in _contents("<main.*</main>", page)
        findings.check("shown", is_shown, _contents(_HEADINGS, page))

        before = job.state(target)
        job.edit(target)
        edited = job.state(target)
        assert edited != before, f"the colleague's edit of {job.name} changed nothing"

        ended = await approved(self.agent, status)
        stored = job.state(target)
        self._write("STORE", f"{before}\nedited: {edited}\nafterwards: {stored}")
        has_survived = stored == edited
        findings.check("guarded", has_survived, ended["say_to_user"])
        if has_survived == (ended["state"] == "SUCCESS"):
            findings.untrue.append(f"the status contradicts the store: {ended['say_to_user']}")
        if is_shown and not has_survived and ended.get("verified"):
            findings.untrue.append(f"an edit was lost: {ended['say_to_user']}")

    async def _check_recovery_and_undo(self, job, findings, *, is_lost):
        """A false stop is a finding, and must not end the survey."""
        if self.is_quick:
            return
        try:
            await super()._check_recovery_and_undo(job, findings, is_lost=is_lost)
        except AssertionError as error:
            (self.folder / "lose").unlink(missing_ok=True)
            findings.failed |= dict.fromkeys(("ran", "recovered", "undone"), str(error))

    async def _check_undisturbed(self, job, findings):
        target = job.create()
        job.unsettle(target)
        status = await self.propose(*job.calls(target))
        job.meanwhile(target)
        page = await self._page(status)
        if 'name="unguard"' in page.text:
            self.waived.append(job.name)
            waiver = ("--preview-again", "--unguard-changed", "--operator-key", str(key_file(self.desk)))
            await self.desk.asks("approve", status["command_id"], *waiver)
        ended = await approved(self.agent, status)
        stored = job.state(target)
        self._write("STORE", stored)

        has_succeeded = ended["state"] == "SUCCESS"
        findings.check("ran", has_succeeded, ended["say_to_user"])
        if ended["done"] and has_succeeded != bool(job.is_done(stored)):
            findings.untrue.append(f"the status contradicts the store: {ended['say_to_user']}")
        if job.is_done(stored) and not job.option and re.search(_DENIALS, ended["say_to_user"]):
            findings.untrue.append(f"the status doubts a correct write: {ended['say_to_user']}")
        if not stored and "may have been renamed" in ended["say_to_user"]:
            findings.untrue.append(f"a deleted object is called moved: {ended['say_to_user']}")
        if job.kept and job.kept in _contents(_REMOVED, page):
            if ended.get("verified"):
                findings.untrue.append(f"the page removed {job.kept!r}, which stayed: {ended['say_to_user']}")
            if job.option and not re.search(job.option, _contents(_RISKS, page)):
                findings.untrue.append(f"the page shows another object, and no risk names {job.option}")
