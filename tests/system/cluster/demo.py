"""`make cluster-demo`: publishes through two gateways and two workers on PostgreSQL, and kills one of each."""

import sys
import tempfile
from pathlib import Path

from tests.system.cluster.deployment import deployment
from tests.system.cluster.workload import Workload
from tests.testbeds.postgres_cluster import private_postgres, program

ARTICLES = 10
WORKERS = ("worker-1", "worker-2")
NOT_INSTALLED = """\
The demo starts its own PostgreSQL server, but `initdb` was not found. Install PostgreSQL and run it again:
  Debian, Ubuntu:  sudo apt-get install postgresql
  macOS:           brew install postgresql@17 && brew link --force postgresql@17"""


def demonstrate(folder):
    print("Starting PostgreSQL and the sandbox (fake WordPress, GitHub and mail servers).")
    with (
        private_postgres(fsync="on") as postgres,
        deployment(folder, postgres.create_database("journal"), postgres.create_database("business")) as cluster,
    ):
        print("Starting two gateways and two workers, each in its own home. Only the workers have credentials.")
        cluster.start("gateway-1", "gateway-2", *WORKERS)
        print("An agent proposes articles through both gateways, and an operator approves them.")
        load = Workload(cluster, cluster.gateway_urls(), every_s=1)
        load.wait_for("the first articles", lambda: len(load.acknowledged) >= ARTICLES // 2)
        worker, command, _ = load.writing(WORKERS)
        cluster.kill(worker)
        cluster.kill("gateway-1")
        print(f"kill -9 {worker}, during a WordPress write for {command}.")
        print("kill -9 gateway-1. The agent retries on gateway-2.")
        load.wait_for("the other articles", lambda: len(load.acknowledged) >= ARTICLES)
        print("The other worker takes over when the 30-second lease expires, and looks up what was already written.")
        load.finish()
        return load.report()


def main():
    if program("initdb") is None:
        sys.exit(NOT_INSTALLED)
    try:
        with tempfile.TemporaryDirectory(prefix="remit-cluster-") as folder:
            sys.exit(0 if demonstrate(Path(folder)) else "Some effects were duplicated or lost.")
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
