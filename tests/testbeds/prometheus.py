"""Runs Debian's Prometheus on loopback, with given rules and one scrape job."""

import shutil
from contextlib import contextmanager

import httpx
import yaml

from tests.repo.tree import ROOT
from tests.support.availability import require_service
from tests.support.services import free_port
from tests.testbeds.child import Child

RULES = ROOT / "deploy/prometheus-rules.yaml"


def program(name):
    found = shutil.which(name)
    require_service(name, found)
    return found


class Prometheus:
    def __init__(self, process, http):
        self.process, self._http = process, http

    def query(self, expression):
        """Return the labels of each series that the expression selects now."""
        response = self._http.get("/api/v1/query", params={"query": expression}).raise_for_status()
        return [each["metric"] for each in response.json()["data"]["result"]]

    def firing(self):
        alerts = self._http.get("/api/v1/alerts").raise_for_status().json()["data"]["alerts"]
        return {each["labels"]["alertname"]: each for each in alerts if each["state"] == "firing"}

    def wait_for_alerts(self, *names):
        """Wait until exactly these fire, and return them."""
        found = {}

        def are_firing():
            nonlocal found
            found = self.firing()
            return set(found) == set(names)

        try:
            self.process.wait_for(are_firing)
        except AssertionError:
            raise AssertionError(f"{sorted(found)} are firing instead of {sorted(names)}") from None
        return found

    def is_ready(self):
        try:
            return self._http.get("/-/ready").status_code == 200
        except httpx.TransportError:
            return False


@contextmanager
def prometheus(folder, rules, target):
    (folder / "rules.yaml").write_text(yaml.safe_dump(rules))
    settings = {
        "global": {"scrape_interval": "2s", "evaluation_interval": "1s"},
        "rule_files": ["rules.yaml"],
        "scrape_configs": [{"job_name": "remit", "static_configs": [{"targets": [target]}]}],
    }
    (folder / "prometheus.yaml").write_text(yaml.safe_dump(settings))
    address = f"127.0.0.1:{free_port()}"
    options = [
        f"--config.file={folder}/prometheus.yaml",
        f"--storage.tsdb.path={folder}/series",
        f"--web.listen-address={address}",
    ]
    process = Child([program("prometheus"), *options], folder / "prometheus.log")
    try:
        with httpx.Client(base_url=f"http://{address}", timeout=60, trust_env=False) as http:
            running = Prometheus(process, http)
            process.wait_for(running.is_ready)
            yield running
    finally:
        process.stop()
