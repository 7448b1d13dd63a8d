"""Measures what one publication costs each part of a cluster, and extrapolates that to a day's load."""

import asyncio
import os
import sys
from pathlib import Path

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.benchmarks.baselines import Unavailable
from tests.system.cluster.deployment import deployment
from tests.system.cluster.workload import PENDING, effects, propose
from tests.testbeds.postgres_cluster import private_postgres, program

AT_ONCE = 10
ROUNDS = 5
PER_DAY = (100_000, 1_000_000)
DAY_S = 86_400
DISK = "SELECT pg_current_wal_insert_lsn() - '0/0', pg_database_size(current_database())"


def report(folder):
    count = AT_ONCE * ROUNDS
    print(f"resources per publication ({count} short articles, {AT_ONCE} at once, one gateway, one worker, PostgreSQL)")
    if sys.platform != "linux" or program("initdb") is None:
        raise Unavailable("this needs Linux's /proc and PostgreSQL; run `make services`")
    with (
        private_postgres(fsync="on") as journal,
        private_postgres() as business,
        deployment(folder, journal.create_database("journal"), business.url()) as cluster,
    ):
        cluster.start("gateway-1", "worker-1")
        pids = {name: cluster.processes[f"{name}-1"].pid for name in ("worker", "gateway")}
        pids["PostgreSQL"] = int((journal.folder / "data/postmaster.pid").read_text().split()[0])
        before, after = asyncio.run(_publish_all(cluster, pids))
        assert set(effects(cluster)["posts published"].values()) == {1}
    *cpu_s, log_bytes, growth_bytes = ((end - start) / count for start, end in zip(before, after, strict=True))
    for name, each_s in zip(pids, cpu_s, strict=True):
        cores = ", ".join(f"{each_s * load / DAY_S:.2f} cores at {load:,} a day" for load in PER_DAY)
        print(f"  {name + ' CPU':16}{each_s * 1000:5.0f} ms  {cores}")
    print(f"  {'write-ahead log':16}{log_bytes / 1000:5.0f} KB\n  {'database growth':16}{growth_bytes / 1000:5.0f} KB")


async def _publish_all(cluster, pids):
    """Return the counters after a round that warms up, and at the end."""
    token, key = await asyncio.to_thread(cluster.token), load_operator_key(cluster.home / "operators/olivia.pem")
    counters = []
    async with open_installation(load_config(cluster.home)) as at:
        for first in range(0, (ROUNDS + 1) * AT_ONCE, AT_ONCE):
            for number in range(first, first + AT_ONCE):
                propose(cluster, cluster.gateway_urls(), token, number)
            cluster.wait_for("the approval requests", lambda: len(cluster.sql(PENDING)) == AT_ONCE)
            for (command,) in cluster.sql(PENDING):
                shown = await approvals.load_pending_approval(at, command)
                signature = approvals.sign_with_local_key(shown, key)
                await approvals.approve(at, shown, shown.approval.content_hash, key.name, signature)
            cluster.wait_for("the publications", lambda: set(cluster.states().values()) == {"SUCCESS"})
            counters.append([*map(_cpu_s, pids.values()), *map(float, cluster.sql(DISK)[0])])
    return counters[0], counters[-1]


def _cpu_s(pid):
    """Return the CPU time of a process and of its children, both running and ended."""
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    ticks = 0
    for each in (pid, *children):
        try:
            ticks += sum(map(int, Path(f"/proc/{each}/stat").read_text().rpartition(")")[2].split()[11:15]))
        except OSError:  # it has just ended
            continue
    return ticks / os.sysconf("SC_CLK_TCK")
