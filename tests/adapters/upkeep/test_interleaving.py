"""Articles, edits, corrections, upkeep and their undos in a random order, on a real WordPress.

Each command must end or stay decidable without a review, its pages must open, and its advice must work.
"""

import random
from dataclasses import dataclass, field

import pytest

from execution.engine.gates import approval_subject
from server.operations.approvals.articles.live_article import with_revision
from tests.adapters.upkeep.office import BLAMES_EDITOR, next_week
from tests.support.sampling import sampled

pytestmark = pytest.mark.services
STEPS = sampled(20, full=40)
TAXONOMIES = {"category": "categories", "tag": "tags"}


@dataclass
class Job:
    """A proposal that has not ended. `again` proposes the same once more, from a new read."""

    status: dict
    again: object = None
    is_article: bool = False
    is_corrected: bool = False


@dataclass
class Desk:
    office: object
    dice: random.Random
    posts: list
    open_jobs: list = field(default_factory=list)
    done: list = field(default_factory=list)
    versions: dict = field(default_factory=dict)
    corrected: set = field(default_factory=set)
    numbers: int = 0

    def name(self, stem):
        self.numbers += 1
        return f"{stem}{self.numbers}"

    async def terms(self, kind):
        listed = (await self.office.room.person.get(f"{TAXONOMIES[kind]}?per_page=100&orderby=id")).json()
        return [term for term in listed if term["id"] != 1]

    async def some_terms(self):
        chosen = {}
        for kind, taxonomy in TAXONOMIES.items():
            names = [term["name"] for term in await self.terms(kind)]
            chosen[taxonomy] = self.dice.sample(names, min(len(names), self.dice.randint(1, 2)))
        return chosen

    async def submit(self, propose, *, is_article):
        status = await propose()
        print("  proposed:", status.get("command_id"), status.get("say_to_user", status))
        assert "command_id" in status or status["code"], status
        if "command_id" in status and not any(
            status["command_id"] == job.status["command_id"] for job in self.open_jobs
        ):
            self.open_jobs.append(Job(status, propose, is_article))
        return status

    async def write_article(self):
        """Propose a new article, or the next version of one."""
        name = self.dice.choice([*self.versions, self.name("story")])
        self.versions[name] = self.versions.get(name, 0) + 1
        arguments = {"article_id": name, "title": name, "version": self.versions[name], "content": self.name("Text ")}
        arguments |= await self.some_terms()
        if self.dice.random() < 0.3:
            arguments["publish_at"] = next_week()
        await self.submit(lambda: self.office.article(**arguments), is_article=True)

    async def edit_post(self):
        post_id = self.dice.choice(self.posts)
        name = self.dice.choice(["title", "categories", "tags"])

        async def propose():
            value = self.name("Title ") if name == "title" else (await self.some_terms())[name]
            return await self.office.edit(post_id, **{name: value})

        await self.submit(propose, is_article=True)

    async def correct_draft(self):
        waiting = [job for job in self.open_jobs if job.is_article and job.again]
        if waiting:
            job = self.dice.choice(waiting)
            job.is_corrected = True
            self.corrected.add((await self.office.saga(job.status)).root.workflow_id)
            change = self.dice.choice([{"excerpt": self.name("Excerpt ")}, {"comment_status": "closed"}])
            await self.office.room.write(f"posts/{await self.office.post_id(job.status)}", **change)

    async def do_upkeep(self):
        kind = self.dice.choice(list(TAXONOMIES))
        terms = [term["id"] for term in await self.terms(kind)]
        tool, arguments = "create_term", {"name": self.name("Topic")}
        if len(terms) > 2:
            term, other = self.dice.sample(terms, 2)
            tool, arguments = self.dice.choice(
                [
                    *[("merge_terms", {"term": term, "into": other})] * 3,
                    ("delete_term", {"term": term}),
                    ("change_term", {"term": term, "name": self.name("Name"), "slug": self.name("slug")}),
                    ("change_term", {"term": term, "parent": other}) if kind == "category" else (tool, arguments),
                ]
            )
        status = await self.submit(lambda: self.office.upkeep(tool, kind=kind, **arguments), is_article=False)
        if status.get("state") == "AWAITING_APPROVAL" and self.dice.random() < 0.8:
            await self.approve(self.open_jobs[-1])

    async def decide(self):
        waiting = [job for job in self.open_jobs if job.status["state"] == "AWAITING_APPROVAL"]
        if waiting:
            job = self.dice.choice(waiting)
            await (self.approve(job) if self.dice.random() < 0.8 else self.reject(job))

    async def approve(self, job):
        job.status = await self.office.approve(job.status)
        print("  approved:", job.status["command_id"], job.status["state"])
        if job.is_article and job.status["state"] == "SUCCESS" and job.again:
            await self.check_published_terms(job.status)

    async def check_published_terms(self, status):
        """The post has as many terms as its approver saw, and none that is gone."""
        subject = with_revision(approval_subject((await self.office.saga(status)).approvals[-1]))
        post = await self.office.post(subject["target"]["post_id"])
        for taxonomy in set(TAXONOMIES.values()) & set(subject.get("edits", TAXONOMIES.values())):
            default = 1 if taxonomy == "categories" else 0
            assert len(post[taxonomy]) == max(default, len(subject[taxonomy])), (taxonomy, subject)

    async def reject(self, job):
        draft_id = await self.office.post_id(job.status) if job.is_article else None
        job.status = await self.office.reject(job.status)
        job.again = None
        print("  rejected:", job.status["command_id"], job.status["state"])
        assert job.status["done"], job.status
        if draft_id:
            is_kept = (await self.office.post(draft_id)).get("status") == "draft"
            assert is_kept == job.is_corrected

    async def undo(self):
        if self.done:
            await self.undo_with_advice(self.done.pop(self.dice.randrange(len(self.done))))

    async def undo_with_advice(self, original):
        undo = await self.try_undo(original)
        if not undo.get("error_code", "").startswith("changed_since"):
            return
        advice, in_the_way = await self.office.advice(undo)
        print("  advice:", advice)
        assert "no later command" not in advice
        await self.office.history(undo)
        for command_id in in_the_way:
            self.done = [each for each in self.done if each["command_id"] != command_id]
            undone = await self.try_undo({"command_id": command_id})
            assert undone.get("state") == "SUCCESS", undone

    async def try_undo(self, original):
        undo = await self.office.undo(original)
        if undo.get("state") == "AWAITING_APPROVAL":
            undo = await self.office.approve(undo)
        print("  undo of:", original["command_id"], undo.get("say_to_user", undo))
        assert undo.get("done", True), undo
        return undo

    async def check_open_jobs(self):
        for job in list(self.open_jobs):
            await self.office.renew(job.status)
            job.status = await self.office.status(job.status)
            saga = await self.office.saga(job.status)
            assert not saga.reviews, (job.status, saga.reviews)
            texts = [job.status["say_to_user"], await self.office.history(job.status)]
            if job.status["state"] == "AWAITING_APPROVAL":
                texts.append(await self.office.page(job.status))
            elif job.status["state"] != "SCHEDULED":
                await self.close(job)
            if saga.root.workflow_id not in self.corrected:
                assert not [found[0] for found in map(BLAMES_EDITOR.search, texts) if found], texts
            assert job.is_corrected or not await self.office.corrected_fields(job.status), job.status

    async def close(self, job):
        assert job.status["done"], job.status
        self.open_jobs.remove(job)
        if job.status["state"] == "SUCCESS":
            self.done.append(job.status)
        elif job.again and job.status.get("error_code") in ("base_changed", "current_value_changed"):
            again = await self.submit(job.again, is_article=job.is_article)  # the advice is to read and propose again
            assert again.get("error_code") != job.status["error_code"], again


@pytest.mark.parametrize("seed", sampled([1, 2], full=range(1, 21)))
async def test_each_command_ends_or_can_be_decided(ids, office, seed):
    desk = Desk(office, random.Random(seed), [ids["one"], ids["both"], ids["other"]])
    for name in ("Crema", "Milk"):
        await office.room.write("tags", name=name)
    weights = {desk.write_article: 3, desk.edit_post: 2, desk.correct_draft: 1, desk.do_upkeep: 4}
    weights |= {desk.decide: 4, desk.undo: 2}
    for number, step in enumerate(desk.dice.choices(list(weights), list(weights.values()), k=STEPS)):
        print(f"seed {seed}, step {number}: {step.__name__}")
        await step()
        await desk.check_open_jobs()
    while any(job.status["state"] == "AWAITING_APPROVAL" for job in desk.open_jobs):
        await desk.decide()
        await desk.check_open_jobs()
    assert {job.status["state"] for job in desk.open_jobs} <= {"SCHEDULED"}
    assert (await office.room.desk.asks("verify")).code == 0
