"""`remit up --url` behind nginx with default settings."""

import httpx
import pytest

from server.configuration.loader import load_config
from tests.support.ports import free_port
from tests.support.services import wait_until
from tests.system.e2e.world import ARTICLE
from tests.testbeds.shared_server import SharedServer, call, is_listening, shared_server

pytestmark = pytest.mark.services


def test_one_port_serves_every_role_and_a_plain_start_stays_shared(home, tmp_path):
    with shared_server(home.path, tmp_path) as server, server.http() as http:
        server.restart()

        assert {"gateway", "worker", "console", "issuer", "router"} <= server.summary["processes"].keys()
        challenge = http.post("/mcp", json={})
        assert challenge.status_code == 401
        resource = http.get(challenge.headers["www-authenticate"].split('"')[-2]).json()
        assert (resource["resource"], resource["authorization_servers"]) == (f"{server.url}/mcp", [server.url])
        assert http.get("/.well-known/oauth-authorization-server").json()["issuer"] == server.url
        assert http.get("/", follow_redirects=True).url.path == "/login"
        assert http.get("/readyz").json()["ok"]
        assert http.get("/login", headers={"Origin": "https://other.example"}).status_code == 403
        assert home.remit("login").document["url"].startswith(f"{server.url}/login#")
    assert home.remit("access", "ls").document["decisions"] == []
    assert not home.token.exists()


def test_a_running_home_is_shared_and_its_waiting_command_finishes(home, tmp_path):
    server = SharedServer(home.path, tmp_path)
    local = httpx.Client(base_url=f"http://127.0.0.1:{load_config(home.path).settings.http.port}", timeout=120)
    try:
        server.start()
        old_token = home.token.read_text()
        status = call(local, old_token, "propose_publish", **ARTICLE).json()["result"]["structuredContent"]
        command_id = status["command_id"]
        wait_until(lambda: home.remit("approve", command_id, "--show").code == 0, timeout_s=120)

        shared = home.remit("up", *server.sharing_options)

        assert shared.document["already_running"]
        assert "tokens" in shared.stderr
        token = home.token.read_text()
        assert call(local, token, "query_command_status").status_code == 200
        with server.proxying(shared.document["proxy"]["nginx"]), server.http() as http:
            assert call(http, old_token, "query_command_status").status_code == 401
            assert call(http, old_token, "query_command_status", padding="x" * 5_000_000).status_code == 401
            assert call(http, token, "query_command_status", padding="x" * 5_000_000).status_code == 200
            approved = home.approve(command_id)
            assert approved.code == 0, approved.stdout

            def state():
                response = call(http, token, "query_command_status", command_id=command_id, wait_seconds=5)
                return response.json()["result"]["structuredContent"]["state"]

            wait_until(lambda: state() == "SUCCESS", timeout_s=120)

        moved = home.remit("up", "--listen", str(port := free_port()), as_json=False)
        assert (is_listening(port), is_listening(server.listen_port)) == (True, False)
        assert "remit people invite" in moved.stdout
        assert "--install" not in moved.stdout
    finally:
        local.close()
        server.stop()
