"""An agent that proposes articles, an operator who approves them, and a count of the effects."""

import asyncio
import itertools
import re
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import httpx
import psycopg

from capabilities.keys import load_operator_key
from execution.store.errors import StoreError
from server.app import open_installation
from server.configuration.loader import load_config
from server.exits import CommandFailed
from server.operations.approvals import approvals
from tests.system.cluster.deployment import WAIT_MAX_S
from tests.system.e2e.http_world import tool_call

PAUSE_S = 0.3
ARTICLE_ID = re.compile(r"article-\d{5}")
WITHOUT_LOOKUP = {"SEND_NOTIFICATION": "e-mails", "SEND_WEBHOOK": "webhooks"}
WRITES = {"wordpress": ["CREATE_WORDPRESS_DRAFT", "PUBLISH_WORDPRESS_POST"], "mail": ["SEND_NOTIFICATION"]}
TRANSIENT = {"busy", "unavailable"}
PENDING = "SELECT root_id FROM approvals WHERE state = 'PENDING'"
BACKLOG_MAX = 8
"""The agent pauses at this many commands in progress, so that the load adapts to a slow machine."""
BACKLOG = (
    "SELECT count(*) FROM commands WHERE parent_id IS NULL AND state <> 'SUCCESS'"
    " AND command_id NOT IN (SELECT root_id FROM reviews WHERE closed_at_ms IS NULL)"
)


def article_id(number):
    return f"article-{number:05}"


def propose(cluster, urls, token, number, closed=None):
    """Return the tool's result or refusal. After a transient failure, try the next URL until `closed` is set."""
    name = article_id(number)
    article = {"article_id": name, "version": 1, "site": "blog", "title": name, "content": f"The text of {name}."}
    call = tool_call("propose_publish", **article, notify=["team", "hook"], wait_seconds=0)
    headers = {"Authorization": f"Bearer {token}", "Accept": "application/json, text/event-stream"}
    deadline, closed = time.monotonic() + WAIT_MAX_S, closed or threading.Event()
    for url in itertools.cycle(urls):
        with suppress(httpx.TransportError):
            response = cluster.http.post(f"{url}/mcp", json=call, headers=headers)
            if response.status_code not in (502, 503, 504):
                assert "result" in response.json(), response.text
                result = response.json()["result"]["structuredContent"]
                if result.get("code") not in TRANSIENT:
                    return result
        cluster.retries += 1
        if closed.wait(PAUSE_S) or time.monotonic() > deadline:
            break
    raise TimeoutError(f"no gateway responded to the proposal of {name}")


def effects(cluster):
    """Count each kind of effect by article. The journal is not consulted."""
    found = cluster.sandbox.effects()
    with psycopg.connect(cluster.business_url) as conn:
        rows = conn.execute("SELECT article_id FROM remit_publications WHERE status = 'published'").fetchall()
        checks = conn.execute("SELECT article_id FROM remit_checks").fetchall()
    kinds = {
        "posts created": found["posts"],
        "posts published": [post for post in found["posts"] if post["status"] == "publish"],
        "Git branches": found["branches"],
        "publication rows": rows,
        "monitoring checks": checks,
        "e-mails": found["messages"],
        "webhooks": found["webhooks"],
    }
    return {kind: Counter(ARTICLE_ID.search(str(item))[0] for item in items) for kind, items in kinds.items()}


class Workload:
    """Proposes an article every `every_s` seconds, twice, retrying on the next URL after a failure."""

    def __init__(self, cluster, urls, every_s):
        self.cluster, self._urls, self._every_s = cluster, urls, every_s
        self.token = cluster.token()
        self.acknowledged, self.rulings, self._backlog = {}, {}, 0
        self._enough, self._closed = threading.Event(), threading.Event()
        # Slow responses give a fault time to strike between a write and the record of its result.
        cluster.sandbox.arm(match="POST /wp-json/wp/v2/posts", kind="delay", seconds=1, times=0)
        pool = cluster.cleanup.enter_context(ThreadPoolExecutor())
        cluster.cleanup.callback(self._enough.set)
        cluster.cleanup.callback(self._closed.set)
        self._agent, self._operator = pool.submit(self._propose_all), pool.submit(asyncio.run, self._approve_all())

    def _propose_all(self):
        for number in itertools.count():
            first, second = self._propose(self._urls, number), self._propose(self._urls[::-1], number)
            assert first == second, f"{article_id(number)} became two commands"
            self.acknowledged[article_id(number)] = first
            while not self._enough.wait(self._every_s) and self._backlog >= BACKLOG_MAX:
                pass
            if self._enough.is_set():
                return

    def _propose(self, urls, number):
        result = propose(self.cluster, urls, self.token, number, self._closed)
        assert "code" not in result, result
        return result["command_id"]

    async def _approve_all(self):
        key = load_operator_key(self.cluster.home / "operators/olivia.pem")
        async with open_installation(load_config(self.cluster.home)) as at:
            while not await asyncio.to_thread(self._closed.wait, PAUSE_S):
                with suppress(StoreError, CommandFailed):  # whatever is still pending is tried again
                    self._backlog = await at.store.read(lambda conn: conn.exec_driver_sql(BACKLOG).scalar())
                    for (command,) in await at.store.read(lambda conn: conn.exec_driver_sql(PENDING).all()):
                        shown = await approvals.load_pending_approval(at, command)
                        signature = approvals.sign_with_local_key(shown, key)
                        await approvals.approve(at, shown, shown.approval.content_hash, key.name, signature)

    def wait_for(self, what, condition):
        def holds():
            for task in (self._agent, self._operator):
                if task.done():
                    task.result()
            return condition()

        return self.cluster.wait_for(what, holds)

    def writing(self, workers, system="wordpress"):
        """Wait until one of the workers has a write in flight. Return its name, the command and the epoch."""
        names = {str(self.cluster.processes[name].pid): name for name in workers}

        def writers():
            rows = self.cluster.sql(
                "SELECT split_part(root.lease_owner, ':', 2), root.command_id, root.lease_epoch FROM commands step"
                " JOIN commands root ON root.command_id = step.root_id WHERE step.state = 'RUNNING'"
                " AND step.command_type = ANY(%s)",
                WRITES[system],
            )
            return [(names[pid], command, epoch) for pid, command, epoch in rows if pid in names]

        return self.wait_for(f"a write by one of {workers}", writers)[0]

    def stop_proposing(self):
        self._enough.set()
        self._agent.result()

    def finish(self):
        """Wait until every acknowledged command has succeeded."""
        self.stop_proposing()

        def finished():
            self._rule_on_messages()
            return self.cluster.states() == dict.fromkeys(self.acknowledged.values(), "SUCCESS")

        self.wait_for("every command to succeed", finished)

    def _rule_on_messages(self):
        """Remit never resends a message with an unknown outcome, so the operator looks in the inbox and rules."""
        for review, kind, step, article, may_arrive in self.cluster.sql(
            "SELECT review_id, reviews.kind, command_type, object_id, EXISTS (SELECT FROM attempts WHERE command_id ="
            " reviews.command_id AND to_timestamp(fenced_at_ms / 1000 + 1 + quiescent_after_s) > now())"
            " FROM reviews JOIN commands USING (command_id) WHERE closed_at_ms IS NULL AND verdict IS NULL"
        ):
            assert (kind, step in WITHOUT_LOOKUP) == ("OUTCOME_UNKNOWN", True), f"{kind} review of {step}, {article}"
            verdict = "present" if effects(self.cluster)[WITHOUT_LOOKUP[step]][article] else "absent"
            if verdict == "absent" and may_arrive:  # Remit would refuse the ruling
                self._closed.wait(1)
                continue
            self.cluster.remit("review", "rule", review, verdict, "--reason", "checked with the recipient")
            self.rulings[review] = f"{step} of {article}: {verdict}"

    def report(self):
        """Print the counts, and return whether each acknowledged article had each effect exactly once."""
        expected, found = Counter(self.acknowledged.keys()), effects(self.cluster)
        print(f"\n{len(expected)} articles were proposed twice each. {self.cluster.retries} failed calls were retried.")
        print(f"\n{'In the external systems':24}{'found':>8}{'duplicate':>11}{'lost':>6}")
        for kind, counts in found.items():
            print(f"{kind:24}{counts.total():8}{(counts - expected).total():11}{(expected - counts).total():6}")
        print(f"\nUnfinished commands: {sum(state != 'SUCCESS' for state in self.cluster.states().values())}")
        print(f"Reviews of messages with an unknown outcome: {len(self.rulings)}", *self.rulings.values(), sep="\n  ")
        return all(counts == expected for counts in found.values())
