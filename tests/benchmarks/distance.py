"""Measures PostgreSQL and Kubernetes 80 ms away, beside the reference MCP server and kubectl.

Remit runs as the guides set it up. It and its peer use the same relay, which delays every response but not the TCP
handshake. BENCH_SCALE=0.1 makes a quick trial.

kubectl's times include its start. The lock time is the longest that a transaction appears in `pg_locks` with more than
a reader's lock.
"""

import asyncio
import json
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import psycopg
import yaml

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.adapters.database.laptop import Laptop, call, reach
from tests.adapters.kubernetes.kubeconfigs import save_kubeconfig
from tests.adapters.kubernetes.shop import Shop, chart, config_map
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.database import SCALE, TABLE, medians_ms, peer_program, report_read
from tests.testbeds.delay_proxy import delay_proxy
from tests.testbeds.kubernetes import PROGRAMS, control_plane
from tests.testbeds.postgres_cluster import private_postgres, program

ROUND_TRIP_S = 0.08
READ_ROUNDS = max(3, int(20 * SCALE))
CHANGE_ROUNDS = max(2, int(5 * SCALE))
LOCKED_ROUND_TRIPS_MAX = 5
LOCK_POLL_S = 0.004
WRITERS = "SELECT virtualtransaction FROM pg_locks WHERE relation = 'large'::regclass AND mode <> 'AccessShareLock'"


def report(folder):
    for name, measure in (("PostgreSQL", report_database), ("Kubernetes", report_cluster)):
        print(f"{name}, {ROUND_TRIP_S * 1000:.0f} ms away")
        (folder / name).mkdir()
        try:
            measure(folder / name)
        except Unavailable as error:
            print(f"  not measured: {error}")


async def approve_and_wait(laptop, installation, client, status):
    key = load_operator_key(laptop.operator_key)
    shown = await approvals.load_pending_approval(installation, status["command_id"])
    signature = approvals.sign_with_local_key(shown, key)
    await approvals.approve(installation, shown, shown.approval.content_hash, key.name, signature)
    return await reach(client, status, "SUCCESS")


def report_database(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    with private_postgres(fsync="on") as server, delay_proxy(server.port, 0) as relay:
        url = server.create_database("shop")
        server.sql(TABLE.format(name="large", rows=10_000), "shop")
        laptop = Laptop(folder)
        laptop.remit("wrap", "shop", "--database", relay.url(url), "--yes")
        relay.delay_s = ROUND_TRIP_S
        with laptop.up():
            asyncio.run(report_change(laptop, url))
            assert server.sql("SELECT sum(credit) FROM large", "shop") == [(CHANGE_ROUNDS + 1,)]
            asyncio.run(report_read(laptop, [peer_program(), relay.url(url)], READ_ROUNDS, at_most=2))


async def report_change(laptop, direct_url):
    longest_s = []
    async with laptop.client() as client, open_installation(load_config(laptop.home)) as installation:

        async def change(number):
            statement = {"sql": f"UPDATE large SET credit = credit + 1 WHERE id = {number + 1}", "rows": 1}
            arguments = {"title": "Add credit", "statements": [statement]}
            with lock_times(direct_url) as held_s:
                status = await call(client, "propose_shop_sql", arguments=arguments, wait_seconds=20)
                await approve_and_wait(laptop, installation, client, await reach(client, status, "AWAITING_APPROVAL"))
            longest_s.append(max(held_s.values()))

        await medians_ms({"change 1 row": change}, CHANGE_ROUNDS)
    locked_s = statistics.median(longest_s[1:])
    round_trips = round(locked_s / ROUND_TRIP_S)
    verdict = "met" if round_trips <= LOCKED_ROUND_TRIPS_MAX else "MISSED"
    print(f"  {'its longest lock':36}{locked_s * 1000:9.1f} ms")
    print(f"  that is {round_trips} round trips  target at most {LOCKED_ROUND_TRIPS_MAX}: {verdict}")


@contextmanager
def lock_times(direct_url):
    """Yield for how long each transaction holds more than a reader's lock on the table, as the server reports it."""
    first_seen_s = {}
    held_s = {}
    stop = threading.Event()

    def poll(connection):
        while not stop.wait(LOCK_POLL_S):
            for (transaction,) in connection.execute(WRITERS):
                now_s = time.perf_counter()
                held_s[transaction] = now_s - first_seen_s.setdefault(transaction, now_s)

    with psycopg.connect(direct_url, autocommit=True) as connection, ThreadPoolExecutor(1) as pool:
        polling = pool.submit(poll, connection)
        try:
            yield held_s
        finally:
            stop.set()
            polling.result()


def report_cluster(folder):
    if PROGRAMS is None:
        raise Unavailable("Kubernetes is not installed; run `make services`")
    (folder / "cluster").mkdir()
    with control_plane(folder / "cluster") as nearby, nearby.at_distance(ROUND_TRIP_S) as cluster:
        cluster.define_100_kinds()
        shop = Shop(cluster, cluster.new_namespace())
        shop.create(config_map("prices", tea="3"))
        user = {"token": cluster.limited_token(shop.namespace)}
        kubeconfig = save_kubeconfig(cluster, user, shop.namespace, file=folder / "kubeconfig")
        kubectl = partial(asyncio.to_thread, cluster.kubectl, kubeconfig=kubeconfig)
        laptop = Laptop(folder, KUBECONFIG=str(kubeconfig))
        laptop.remit("wrap", "prod", "--kubernetes", "--namespace", shop.namespace, "--yes")
        with laptop.up():
            asyncio.run(report_get(laptop, kubectl))
            asyncio.run(report_chart(laptop, kubectl, shop))


async def report_get(laptop, kubectl):
    async with laptop.client() as client:

        async def with_remit(number):
            result = await client.call_tool("query_prod_get", {"arguments": {"kind": "cm", "name": "prices"}})
            assert any("tea" in block.text for block in result.content)

        async def with_kubectl(number):
            assert json.loads((await kubectl("get", "cm", "prices", "-o", "json")).stdout)["data"] == {"tea": "3"}

        jobs = {"get an object, Remit": with_remit, "get an object, kubectl": with_kubectl}
        ours, theirs = await medians_ms(jobs, READ_ROUNDS)
        print_ratio("kubectl", ours / theirs, at_most=2)


async def report_chart(laptop, kubectl, shop):
    """The cluster has no nodes, so neither side waits for pods."""
    manifest = yaml.dump_all(chart())
    async with laptop.client() as client, open_installation(load_config(laptop.home)) as installation:

        async def run(job, tool, **arguments):
            with timed(f"{job}, until the page"):
                status = await reach(client, await call(client, tool, **arguments), "AWAITING_APPROVAL")
            with timed(f"{job}, once approved"):
                return await approve_and_wait(laptop, installation, client, status)

        arguments = {"manifest": manifest, "wait_ready_seconds": 0}
        applied = await run("apply 30 objects", "propose_prod_apply", arguments=arguments)
        assert len(shop.get("deployments")["items"]) == 5
        await run("delete them by undo", "propose_undo", command_id=applied["command_id"])
        assert shop.get("deployments")["items"] == []
    for verb in ("apply", "delete"):
        with timed(f"{verb} 30 objects, kubectl"):
            await kubectl(verb, "-f", "-", stdin=manifest)


@contextmanager
def timed(name):
    began_s = time.perf_counter()
    yield
    print(f"  {name:36}{time.perf_counter() - began_s:9.1f} s")
