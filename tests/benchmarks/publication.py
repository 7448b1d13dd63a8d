"""Measures the server's CPU time for a whole publication over MCP, in a home as `remit init` creates it."""

import contextlib
import itertools
import json
import os
import statistics
import subprocess
import sys
from pathlib import Path

from tests.benchmarks.baselines import SCRIPTS, Unavailable, print_ratio
from tests.repo.tree import ROOT
from tests.system.e2e.world import ROUNDS_MAX, Home, environment, served

ARTICLE_BYTES = 7_000
WARM_UP = 3
ROUNDS = 5
PER_ROUND = 3
SECTION = """\
## Bed {name}

Beans in bed {name} want *warm* soil, so wait until the [last frost](https://example.org/frost/{name}) is over. Sow them
three centimetres deep and a hand apart, and water the row once. The first leaves appear within ten days if the nights
stay mild, and slugs find them on the eleventh.

Climbing kinds need their poles before they sprout, because driving a pole in later cuts the roots. Pick the pods of bed
{name} while they still snap, since a plant that ripens its seed **stops flowering** for the rest of the summer.

- Loosen the soil of bed {name}
- Label the row `{name}`
- Mulch after the second pair of leaves

"""


def report(folder):
    print("server CPU per whole publication (Markdown, sandbox, MCP over stdio)")
    if sys.platform != "linux":
        raise Unavailable("the server's CPU time is read from Linux's /proc")
    sizes = (ARTICLE_BYTES, 10 * ARTICLE_BYTES)
    with publisher(folder / "home") as running:
        rounds = [[running.cpu_ms(PER_ROUND, size) for size in sizes] for _ in range(ROUNDS)]
    medians = []
    for size, times in zip(sizes, zip(*rounds, strict=True), strict=True):
        medians.append(statistics.median(times))
        print(f"  {size // 1000:3} KB {medians[-1]:6.0f} ms ({min(times):.0f} to {max(times):.0f})")
    print_ratio(f"{ARTICLE_BYTES // 1000} KB", medians[1] / medians[0], at_most=12)


class Publisher:
    """An agent and an operator who publish different articles, one at a time."""

    def __init__(self, home, server, remit):
        self.home, self.server, self.remit = home, server, remit
        self.published = 0
        self._ids = itertools.count(1)

    def cpu_ms(self, count, size_bytes):
        """Publish `count` articles and return the server's CPU milliseconds for each."""
        before = _cpu_s(self.server.process.pid)
        for _ in range(count):
            self._publish(size_bytes)
        return (_cpu_s(self.server.process.pid) - before) / count * 1000

    def _publish(self, size_bytes):
        self.published += 1
        command_id = self._call("propose_publish", **article(self.published, size_bytes))["command_id"]
        self._wait_for(command_id, "AWAITING_APPROVAL")
        shown = self.remit("approve", command_id, "--show")
        self.remit("approve", command_id, "--hash", shown["content_hash"], "--operator-key", self.home.operator_key)
        self._wait_for(command_id, "SUCCESS")

    def _wait_for(self, command_id, state):
        for _ in range(ROUNDS_MAX):
            status = self._call("query_command_status", command_id=command_id, wait_seconds=20)
            if status["next_action"] != "wait":
                break
        assert status["state"] == state, status

    def _call(self, tool, **arguments):
        result = self.server.call(next(self._ids), tool, **arguments)
        assert not result.get("isError"), result
        return result["structuredContent"]


def article(number, size_bytes=ARTICLE_BYTES):
    """Return a proposal that shares no paragraph with any other, so that caches do not help across publications."""
    sections = range(round(size_bytes / len(SECTION)))
    return {
        "article_id": f"beans-{number}",
        "version": 1,
        "site": "blog",
        "title": f"Growing beans, part {number}",
        "content": "".join(SECTION.format(name=f"{number}-{section}") for section in sections),
        "notify": ["team"],
    }


@contextlib.contextmanager
def publisher(path):
    """Start `remit serve` in a new home, and warm it up."""
    home = Home(path)
    with _command_line(path) as remit:
        remit("init", "--operator", "olivia")
        remit("token", "issue", "--agent", "writer", "--uses", "1000", "--out", home.token)
        command = [sys.executable, "-P", "-m", "server", "serve", "--home", path, "--token-file", home.token]
        with served(home, command=command, PYTHONPATH=str(ROOT)) as server:
            server.handshake()
            started = Publisher(home, server, remit)
            started.cpu_ms(WARM_UP, ARTICLE_BYTES)
            yield started
            effects = home.sandbox.effects()
            counts = {kind: len(effects[kind]) for kind in ("posts", "purges", "branches", "messages")}
            assert set(counts.values()) == {started.published}, counts


@contextlib.contextmanager
def _command_line(home):
    command = [sys.executable, "-P", SCRIPTS / "cli_loop.py"]
    variables = environment(PYTHONPATH=str(ROOT))
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=variables) as process:

        def remit(*arguments):
            print(json.dumps([*arguments, "--home", home, "--json"], default=str), file=process.stdin, flush=True)
            document = json.loads("".join(itertools.takewhile("\0\n".__ne__, process.stdout)))
            assert "error" not in document, document
            return document

        yield remit


def _cpu_s(pid):
    """Return the user and system time of all threads of a process, without its children."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
