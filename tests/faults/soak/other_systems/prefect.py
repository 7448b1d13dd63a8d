"""Everyday jobs on Prefect, through its OpenAPI description."""

import contextlib
import os
import subprocess
from dataclasses import replace

from tests.faults.soak.other_systems.trial import CheckedJob
from tests.support.pypi import installed
from tests.support.services import free_port, wait_until
from tests.support.wrapping.jobs.checks import System, proxy_to
from tests.support.wrapping.jobs.rest import Objects, fields
from tests.testbeds.third_party.servers import _serving

COLLECTIONS = ("deployments", "variables", "work_queues", "block_documents")
START_MAX_S = 600
"""Its first start runs all of its migrations, which takes minutes on a busy machine."""
OFFLINE = {"PREFECT_SERVER_ANALYTICS_ENABLED": "false", "DO_NOT_TRACK": "1"}


def _objects(client, collection, named, seed, view):
    def named_seed(number):
        return {"name": f"{named}{number}", **seed}

    return Objects(client, named, f"/api/{collection}/", f"/api/{collection}/{{}}", named_seed, view)


def _job(objects, name, tool, body, result, edit, replaced):
    def call(key):
        return tool, {"id": key} if body is None else {"id": key, "body": body}

    return CheckedJob(**vars(objects.job(name, call, result, edit, replaced)))


def _deployment_state(item):
    limit = (item["global_concurrency_limit"] or {}).get("limit")
    return fields("description", "tags", "parameters")(item) | {"limit": limit}


def _jobs(client):
    def post(path, **body):
        return client.post(f"/api/{path}", json=body).json()["id"]

    def poll(key):
        """A worker asks for runs. Prefect records that after its response."""

        def last_polled():
            return client.get(f"/api/work_queues/{key}").json()["last_polled"]

        earlier = last_polled()
        client.post(f"/api/work_queues/{key}/get_runs", json={})
        wait_until(lambda: last_polled() != earlier, timeout_s=60)

    seed = {"flow_id": post("flows/", name="etl"), "description": "Loads the orders", "concurrency_limit": 4711}
    deployments = _objects(client, "deployments", "nightly", seed, _deployment_state)
    variables = _objects(client, "variables", "region", {"value": "eu-west"}, fields("value", "tags"))
    queues = _objects(client, "work_queues", "reports", {"description": "Slow runs"}, fields("description"))
    block_type = post("block_types/", name="Settings", slug="settings")
    seed = {"block_type_id": block_type, "block_schema_id": post("block_schemas/", block_type_id=block_type, fields={})}
    blocks = _objects(
        client, "block_documents", "warehouse", seed | {"data": {"host": "alder", "user": "loader"}}, fields("data")
    )

    update = "update_deployment"
    mine, text, value = {"description": "Mine"}, {"description": "Loads all"}, {"value": "us-east"}
    limit = _job(
        deployments, "limit runs", update, {"concurrency_limit": 3}, {"limit": 3}, {"concurrency_limit": 9}, "4711"
    )
    merged = {"data": {"host": "birch", "user": "loader"}}
    update_block = "update_block_document_data"
    block = _job(
        blocks, "edit a block", update_block, {"data": {"host": "birch"}}, merged, {"data": {"host": "mine"}}, "alder"
    )
    queue = _job(queues, "delete a queue", "delete_work_queue", None, None, mine, "Slow runs")
    return [
        _job(deployments, "describe", update, text, text, mine, "Loads the orders"),
        limit,
        _job(variables, "set a variable", "update_variable", value, value, {"value": "x"}, "eu-west"),
        replace(block, kept="loader"),
        _job(deployments, "delete a deployment", "delete_deployment", None, None, mine, "orders"),
        _job(variables, "delete a variable", "delete_variable", None, None, value, "eu-west"),
        replace(queue, unsettle=poll, meanwhile=poll),
    ]


@contextlib.contextmanager
def prefect(folder, monkeypatch):
    monkeypatch.setattr("tests.testbeds.third_party.servers.START_MAX_S", START_MAX_S)
    port = free_port()
    program = installed(("prefect==3.10.0",)).with_name("prefect")
    command = [program, "server", "start", "--host", "127.0.0.1", "--port", str(port), "--no-services", "--no-ui"]
    environment = {"PATH": os.defpath, "HOME": str(folder), **OFFLINE}
    with (
        _serving(command, port, "unused", env=environment, stdout=subprocess.DEVNULL) as client,
        proxy_to(client.base_url) as proxy,
    ):
        description = folder / "openapi.json"
        description.write_bytes(client.get("/api/openapi.json").content)
        options = ["--openapi", str(description), "--url", f"{proxy.url}/api"]
        for collection in COLLECTIONS:
            for method in ("GET", "PATCH", "DELETE"):
                options += ["--operation", f"{method} /{collection}/{{id}}"]
        yield System(options=options, proxy=proxy, jobs=_jobs(client))
