"""The restore steps and the worker's health check, with real processes and default settings."""

import re
import shlex
import socket
import subprocess
import sys
import tempfile
from collections import Counter

import pytest

from server.configuration.loader import load_config
from server.simulation.sandbox import healthchecks
from tests.support.engine.postgresql import Database
from tests.support.sampling import sampled
from tests.support.services import free_port
from tests.system.cluster.deployment import DEPLOY, configure, deployment, is_listening
from tests.system.cluster.workload import ARTICLE_ID, PENDING, article_id, propose
from tests.testbeds.postgres_cluster import private_postgres

pytestmark = pytest.mark.services
ARTICLES = sampled(4, full=20)
OPEN_REVIEWS = (
    "SELECT command_type FROM reviews JOIN commands USING (command_id) WHERE closed_at_ms IS NULL AND verdict IS NULL"
)
IN_DOUBT = "SELECT count(*) FROM commands WHERE state IN ('OUTCOME_UNKNOWN', 'RECONCILING')"


def printed_commands(cluster):
    """Return the commands of the steps that Remit prints after a restore, except the one for a single review."""
    steps = " ".join(cluster.remit("checkpoint", "--restart")["next_steps"])
    return [shlex.split(command) for command in re.findall(r"`remit ([^`]+)`", steps) if "REVIEW" not in command]


def use_healthchecks(cluster):
    key = cluster.home / "secrets/monitoring.key"
    key.touch(0o600)
    key.write_text(healthchecks.API_KEY)
    port = load_config(cluster.home).settings.sandbox.http_port
    url = f"http://127.0.0.1:{port}/healthchecks"
    configure(cluster.home, monitoring={"kind": "healthchecks", "url": url, "api_key_file": "secrets/monitoring.key"})


def test_one_pass_through_the_restore_steps_releases_every_waiting_article(postgres_url, tmp_path):
    port = free_port()
    with private_postgres() as primary:
        url = f"postgresql://remit@127.0.0.1:{primary.port},127.0.0.1:{port}/postgres?target_session_attrs=read-write"
        with deployment(tmp_path, url, postgres_url) as cluster:
            use_healthchecks(cluster)
            cluster.start("gateway-1", "worker-1")
            token = cluster.token()
            commands = [propose(cluster, cluster.gateway_urls(), token, n)["command_id"] for n in range(ARTICLES)]
            cluster.wait_for("the approval requests", lambda: len(cluster.sql(PENDING)) == ARTICLES)
            standby = primary.standby(port=port)
            primary.crash()
            standby.promote()

            cluster.wait_for("the freeze", lambda: cluster.sql("TABLE restrictions"))
            cluster.wait_for("the lookups", lambda: cluster.sql(IN_DOUBT) == [(0,)])
            steps = ("PUBLISH_WORDPRESS_POST", "SEND_NOTIFICATION", "SEND_WEBHOOK")
            assert Counter(step for (step,) in cluster.sql(OPEN_REVIEWS)) == dict.fromkeys(steps, ARTICLES)
            lookups = "SELECT count(*) FROM events WHERE type = 'PROBING' GROUP BY command_id"
            assert set(cluster.sql(lookups)) == {(1,)}
            assert cluster.sql("TABLE pauses") == []
            assert cluster.sql("SELECT FROM commands WHERE parent_id IS NOT NULL AND not_before_ms IS NOT NULL") == []

            for words in printed_commands(cluster):
                cluster.remit(*words)
            for command in commands:
                digest = cluster.remit("approve", command, "--show")["content_hash"]
                cluster.remit(
                    "approve", command, "--hash", digest, "--operator-key", cluster.home / "operators/olivia.pem"
                )
            cluster.wait_for("the publications", lambda: set(cluster.states().values()) == {"SUCCESS"})
            assert cluster.sql("SELECT FROM reviews WHERE closed_at_ms IS NULL") == []
            assert cluster.sql("TABLE locks") == []
            found, once = cluster.sandbox.effects(), Counter(map(article_id, range(ARTICLES)))
            found["live"] = [post for post in found["posts"] if post["status"] == "publish"]
            for kind in ("posts", "live", "messages", "webhooks", "checks"):
                names = (ARTICLE_ID.search(str(item)) for item in found[kind])
                assert Counter(name[0] for name in names if name) == once, kind


def compose_health_check(port):
    """Run the worker's health check from compose.yaml, and return whether it passed."""
    script = re.search(r"- -c\n +- (.*?)\n +interval", (DEPLOY / "compose.yaml").read_text(), re.DOTALL)[1]
    command = [sys.executable, "-c", " ".join(script.split())]
    return subprocess.run(command, env={"REMIT_HEALTH_PORT": str(port)}, capture_output=True).returncode == 0


def test_a_worker_is_unhealthy_while_its_login_is_rejected_and_recovers_from_the_file(postgres, postgres_url, tmp_path):
    database, port = Database(postgres, tmp_path / "database.url"), free_port()
    with (
        deployment(tmp_path, database.file.read_text().strip(), postgres_url) as cluster,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd,
        tempfile.TemporaryDirectory() as short,
    ):
        systemd.bind(f"{short}/notify")
        systemd.settimeout(60)
        cluster.remit("export-home", "worker", tmp_path / "worker")
        worker = cluster.run(
            "worker",
            ["sh", "-c", 'WATCHDOG_PID=$$ exec "$0" -m remit worker', sys.executable],
            NOTIFY_SOCKET=f"{short}/notify",
            REMIT_HOME=tmp_path / "worker",
            REMIT_HEALTH_PORT=port,
            REMIT_DATABASE_URL="",
            REMIT_DATABASE_URL_FILE=database.file,
        )
        assert systemd.recv(100) == b"WATCHDOG=1"

        def is_healthy():
            """The check from compose.yaml starts a Python, so it runs only once it is likely to pass."""
            return is_listening(port) and cluster.http.get(url).is_success and compose_health_check(port)

        url = f"http://127.0.0.1:{port}/healthz"
        worker.wait_for(is_healthy)

        def is_unhealthy():
            database.disconnect()  # a connection that was being opened during the rotation survives it
            return cluster.http.get(url).status_code == 503

        database.rotate("hunter2")
        cluster.wait_for("503", is_unhealthy)
        assert not compose_health_check(port)
        database.write("hunter2")
        cluster.wait_for("recovery", is_healthy)
        assert cluster.terminate("worker") == 0
        assert "hunter" not in worker.log.read_text()
