"""Publishes through HAProxy, two gateways and four workers while processes, PostgreSQL and NATS fail.

Each round applies every fault once. Remit runs with the settings that `remit init` writes.
"""

import argparse
import itertools
import logging
import os
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path
from types import SimpleNamespace

from tests.support.services import free_port
from tests.system.cluster.deployment import HAPROXY, deployment, is_listening
from tests.system.cluster.workload import Workload
from tests.testbeds import nats_server
from tests.testbeds.delay_proxy import delay_proxy
from tests.testbeds.postgres_cluster import failover_url, private_postgres, program

WORKERS = ("worker-1", "worker-2", "worker-3", "worker-4")
GATEWAYS = ("gateway-1", "gateway-2")
DELAY_MS = 2
"""Added to each round trip to the journal, as in a cloud."""
FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
# With libfaketime's "monotonic fix", threads spin while they wait for the GIL and use eight times the CPU.
WRONG_CLOCK = {"LD_PRELOAD": FAKETIME, "FAKETIME_DONT_FAKE_MONOTONIC": 1, "FAKETIME_FORCE_MONOTONIC_FIX": 0}
PROXY = "global\n maxconn 200\n nbthread 1\ndefaults\n timeout connect 1m\n timeout client 1h\n timeout server 1h\n"


def missing_packages():
    found = {"postgresql": program("initdb"), "nats-server": nats_server.PROGRAM}
    return [name for name, path in (found | {"haproxy": HAPROXY, "libfaketime": FAKETIME}).items() if path is None]


def run(folder, *, seconds=0, every_s=2, delay_ms=DELAY_MS):
    """Run one round, and more until `seconds` have passed. Return whether every effect happened exactly once."""
    with private_postgres() as primary, private_postgres() as business, nats_server.private_nats() as nats:
        standby = primary.standby(synchronous=True)
        with (
            delay_proxy(primary.port, delay_ms / 1000) as to_primary,
            delay_proxy(standby.port, delay_ms / 1000) as to_standby,
            deployment(folder, failover_url(to_primary, to_standby), business.url()) as cluster,
        ):
            chaos = Chaos(cluster, primary, standby, nats, every_s, (to_primary, to_standby))
            for number in itertools.count():
                chaos.break_processes(number)
                chaos.break_database()
                if time.monotonic() - chaos.began >= seconds:
                    break
                chaos.standby = chaos.primary.standby(synchronous=True, port=chaos.standby.port)
                chaos.load.token = cluster.token()
            chaos.load.finish()
            chaos.say("every command succeeded")
            assert [cluster.terminate(name) for name in (*GATEWAYS, *WORKERS)] == [0] * 6
            cluster.remit("verify")
            return chaos.load.report()


class Chaos:
    def __init__(self, cluster, primary, standby, nats, every_s, delayed):
        self.cluster, self.primary, self.standby, self.nats = cluster, primary, standby, nats
        os.environ["REMIT_BUS_URL"] = nats.url  # `deployment` restores the environment
        for worker in WORKERS:
            self._start_proxy(worker, delayed)
        cluster.start(*GATEWAYS, *WORKERS)
        cluster.sandbox.arm(match="SMTP DATA", kind="delay", seconds=1, times=0)
        self.load = Workload(cluster, [cluster.start_load_balancer(free_port())], every_s)
        self.began = time.monotonic()

    def _start_proxy(self, worker, delayed):
        """Route a worker's database and bus connections through a proxy. Pausing it stalls them without closing any."""
        ports = {free_port(): server.port for server in (*delayed, self.nats)}
        routes = (f"listen p{own}\n bind 127.0.0.1:{own}\n server s 127.0.0.1:{to}\n" for own, to in ports.items())
        file = self.cluster.folder / f"proxy-{worker}.cfg"
        file.write_text(PROXY + "".join(routes))
        *databases, bus = ports
        self.cluster.run(file.stem, [HAPROXY, "-f", file]).wait_for(lambda: is_listening(bus))
        self.cluster.variables[worker] = {
            "REMIT_DATABASE_URL": failover_url(*(SimpleNamespace(port=port) for port in databases)),
            "REMIT_BUS_URL": f"nats://127.0.0.1:{bus}",
        }

    def say(self, text):
        print(f"{time.monotonic() - self.began:5.0f} s  {text}", flush=True)

    def break_processes(self, number):
        """Strike three workers during a write, and release them only after their commands were taken over."""
        cluster, healthy, leases = self.cluster, set(WORKERS), []

        def victim(fault):
            system = ("wordpress", "wordpress", "mail")[(number + len(leases)) % 3]
            worker, *lease = self.load.writing(healthy, system)
            healthy.remove(worker)
            leases.append(lease)
            self.say(f"{worker}, writing to {system}: {fault}")
            return worker

        proxy = cluster.processes[f"proxy-{victim('partitioned from PostgreSQL and NATS')}"]
        proxy.send_signal(signal.SIGSTOP)
        paused = cluster.processes[victim("SIGSTOP")]
        paused.send_signal(signal.SIGSTOP)
        offset, gateway = ("+1d", "-1d")[number % 2], GATEWAYS[number % 2]
        killed = victim(f"kill -9, restarted with its clock at {offset}")
        cluster.kill(killed)
        cluster.kill(gateway)
        self.say(f"{gateway}: kill -9, restarted")
        cluster.variables[killed] |= WRONG_CLOCK | {"FAKETIME": offset}
        cluster.start(killed, gateway)
        assert "libfaketime" in Path(f"/proc/{cluster.processes[killed].pid}/maps").read_text()
        for file in Path("/dev/shm").glob(f"*faketime_*_{cluster.processes[killed].pid}"):
            file.unlink()  # libfaketime would leave these behind after a kill

        self.nats.wipe()
        self.say("NATS: kill -9, data deleted")
        self._wait_for_publication()
        self.nats.start()
        self.say("NATS: started, after an article was published without it")

        held = "SELECT FROM commands WHERE command_id = %s AND lease_epoch = %s AND lease_owner IS NOT NULL"
        self.load.wait_for("takeovers", lambda: not any(cluster.sql(held, *lease) for lease in leases))
        self._wait_for_publication()
        for process in (proxy, paused):
            process.send_signal(signal.SIGCONT)
        self.say("leases taken over; partition healed, SIGCONT")

    def break_database(self):
        self._wait_for_publication()
        self.load.writing(WORKERS)
        self.say("PostgreSQL: immediate restart")
        self.primary.restart()
        self._wait_for_publication()

        self.load.writing(WORKERS)
        self.say("PostgreSQL: primary crashed, synchronous standby promoted")
        self.primary.crash()
        self.standby.promote()
        self.primary, self.standby = self.standby, self.primary
        self._wait_for_publication()
        idle = set(WORKERS)
        while idle:
            idle.remove(self.load.writing(idle)[0])
        self.say("all four workers are writing again")

    def _wait_for_publication(self):
        """Wait until an article that has not been proposed yet is published."""
        before = self.cluster.states()
        self.load.wait_for(
            "a new publication",
            lambda: any(state == "SUCCESS" and key not in before for key, state in self.cluster.states().items()),
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=600, help="start new rounds for this long (default: 600)")
    parser.add_argument("--every", type=float, default=2, help="seconds between articles (default: 2)")
    parser.add_argument("--delay", type=float, default=DELAY_MS, help="ms added to each database response (default: 2)")
    options = parser.parse_args()
    if missing := missing_packages():
        sys.exit(f"Some test servers are missing. Run: sudo apt-get install {' '.join(missing)}")
    logging.disable(logging.WARNING)  # the operator in this process sees every outage too
    folder = Path(tempfile.mkdtemp(prefix="remit-chaos-"))
    if not run(folder, seconds=options.seconds, every_s=options.every, delay_ms=options.delay):
        sys.exit(f"Some effects were duplicated or lost. The logs are in {folder}.")
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
