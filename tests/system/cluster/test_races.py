"""Admission and revocation across real gateway and worker processes. A full run has 1,000 races."""

import os
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from tests.execution.store.postgres import fresh_database
from tests.support.sampling import sampled
from tests.system.cluster.deployment import WAIT_MAX_S, deployment
from tests.system.cluster.workload import PENDING, article_id, effects, propose

pytestmark = pytest.mark.xdist_group("cluster_races")
RACES = int(os.environ.get("CLUSTER_RACES", "100"))
ROUNDS = sampled(2, full=5)
RACERS = 8


@pytest.fixture(scope="module")
def gateways(postgres, tmp_path_factory):
    urls = (fresh_database(postgres, f"gateways_{name}") for name in ("journal", "business"))
    with deployment(tmp_path_factory.mktemp("gateways"), *urls, limits={"open_commands": 2 * RACES}) as cluster:
        cluster.start("gateway-1", "gateway-2")
        yield cluster


@pytest.fixture(scope="module")
def one_at_a_time(postgres, tmp_path_factory):
    """Two gateways and two workers that may have 15 connections in all, as on a small managed plan."""
    journal, business = (fresh_database(postgres, f"one_at_a_time_{name}") for name in ("journal", "business"))
    with psycopg.connect(postgres, autocommit=True) as admin:
        admin.execute("CREATE ROLE small_plan LOGIN PASSWORD 'secret' CONNECTION LIMIT 15")
        admin.execute("ALTER DATABASE one_at_a_time_journal OWNER TO small_plan")
    urls = (journal.replace("remit@", "small_plan:secret@"), business)
    with deployment(tmp_path_factory.mktemp("workers"), *urls, limits={"open_commands": 1}) as cluster:
        cluster.start("gateway-1", "gateway-2", "worker-1", "worker-2")
        yield cluster


def race(cluster, tokens, numbers):
    """Send the proposals at the same moment, spread over the gateways and tokens."""
    barrier, urls = threading.Barrier(len(numbers)), cluster.gateway_urls()

    def racer(index):
        barrier.wait(WAIT_MAX_S)
        return propose(cluster, [urls[index % len(urls)]], tokens[index % len(tokens)], numbers[index])

    with ThreadPoolExecutor(len(numbers)) as pool:
        return list(pool.map(racer, range(len(numbers))))


def outcomes(results):
    return Counter(result.get("code", "accepted") for result in results)


@pytest.mark.parametrize("first", range(0, RACES, RACES // ROUNDS))
def test_racing_copies_of_a_proposal_make_one_command_and_use_the_token_once(gateways, first):
    numbers = range(first, first + RACES // ROUNDS)
    token, before, commands = gateways.token(f"racer-{first}", uses=len(numbers)), gateways.states(), set()
    for number in numbers:
        results = race(gateways, [token], [number, number])
        assert outcomes(results) == {"accepted": 2}
        assert results[0]["command_id"] == results[1]["command_id"]
        commands.add(results[0]["command_id"])
    assert len(commands) == len(numbers)
    assert gateways.states().keys() - before.keys() == commands
    assert outcomes(race(gateways, [token], [RACES])) == {"token_exhausted": 1}


@pytest.mark.parametrize(
    ("limit", "code", "first"), [("uses", "token_exhausted", 2000), ("open_commands", "too_many_open_commands", 3000)]
)
def test_concurrent_proposals_cannot_exceed_the_token_use_limit(gateways, limit, code, first):
    before = len(gateways.states())
    for start in range(first, first + ROUNDS * RACERS, RACERS):
        token = gateways.token(f"limited-{start}", **{limit: 3})
        assert outcomes(race(gateways, [token], range(start, start + RACERS))) == {"accepted": 3, code: RACERS - 3}
    assert len(gateways.states()) == before + 3 * ROUNDS


def wait_for_approval_request(cluster, command):
    cluster.wait_for("the approval request", lambda: (command,) in cluster.sql(PENDING))


def final_state(cluster, command):
    cluster.wait_for("the command to end", lambda: cluster.states()[command] in ("SUCCESS", "FAILED", "COMPENSATED"))
    return cluster.states()[command]


def test_concurrent_proposals_of_several_agents_cannot_exceed_the_tenant_quota(one_at_a_time):
    cluster = one_at_a_time
    tokens = [cluster.token("anna"), cluster.token("ben")]
    for start in range(0, ROUNDS * RACERS, RACERS):
        results = race(cluster, tokens, range(start, start + RACERS))
        assert outcomes(results) == {"accepted": 1, "quota_open_commands": RACERS - 1}
        [command] = (result["command_id"] for result in results if "code" not in result)
        wait_for_approval_request(cluster, command)
        cluster.remit("cancel", command)
        assert final_state(cluster, command) == "COMPENSATED"


def test_a_burst_on_few_connections_gets_no_errors_and_the_emergency_stop_works(one_at_a_time):
    cluster = one_at_a_time
    tokens, retries = [cluster.token("carla")], cluster.retries
    results = race(cluster, tokens, range(50, 60))
    assert (outcomes(results), cluster.retries) == ({"accepted": 1, "quota_open_commands": 9}, retries)
    cluster.remit("freeze", "on", "--all", "--reason", "a test")
    assert outcomes(race(cluster, tokens, range(60, 70))) == {"frozen": 10}
    cluster.remit("freeze", "off", "--all")
    [command] = (result["command_id"] for result in results if "code" not in result)
    cluster.remit("cancel", command)
    assert final_state(cluster, command) in ("COMPENSATED", "FAILED")


@pytest.mark.parametrize(("number", "revoked"), [(100, False), (101, True)])
def test_a_revocation_stops_a_worker_that_is_about_to_publish(one_at_a_time, tmp_path, number, revoked):
    cluster, agent, reading = one_at_a_time, f"writer-{number}", tmp_path / "reading"
    command = propose(cluster, cluster.gateway_urls(), cluster.token(agent), number)["command_id"]
    wait_for_approval_request(cluster, command)
    cluster.sandbox.arm(match="GET /wp-json/wp/v2/posts", kind="pause_after_commit", times=0, signal=str(reading))
    content_hash = cluster.remit("approve", command, "--show")["content_hash"]
    cluster.remit("approve", command, "--hash", content_hash, "--operator-key", cluster.home / "operators/olivia.pem")
    cluster.wait_for("the lookup before the write", reading.exists)
    if revoked:
        cluster.remit("revoke", "agent", agent, "--reason", "a test")
    cluster.sandbox.clear()
    assert final_state(cluster, command) == ("COMPENSATED" if revoked else "SUCCESS")
    assert effects(cluster)["posts published"][article_id(number)] == (0 if revoked else 1)
