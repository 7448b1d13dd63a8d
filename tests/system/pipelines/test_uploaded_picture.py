"""A new bot uploads a large picture to `remit up`, which is killed before the bot uses it."""

import os
import signal
from contextlib import ExitStack, suppress

import httpx

from tests.support.desk import Desk
from tests.support.pictures import png_of_size
from tests.support.sampling import sampled
from tests.system.e2e.world import ARTICLE, ROUNDS_MAX, Home
from tests.system.pipelines.shop import process_tree
from tests.testbeds.shared_server import SharedServer, call

SIZE_MIB = sampled(2, full=25)


def test_an_upload_outlives_a_kill_and_a_new_quota_applies_at_once(tmp_path):
    home = Home.made(tmp_path / "home")
    desk = Desk(home.path)
    journal = {name: value for name, value in os.environ.items() if name == "REMIT_DATABASE_URL"}
    server = SharedServer(home.path, tmp_path, journal)
    with ExitStack() as cleanup:
        cleanup.callback(server.stop)
        server.start(*server.sharing_options)
        http = cleanup.enter_context(
            httpx.Client(base_url=f"http://127.0.0.1:{server.listen_port}", trust_env=False, timeout=120)
        )
        bot = desk.remit("bot", "add", "daily", "--system", "blog", "--secret").document
        login = (bot["client_id"], bot["client_secret"])
        token = http.post("/token", data={"grant_type": "client_credentials"}, auth=login).json()["access_token"]
        headers = {"Authorization": f"Bearer {token}"}
        stored = http.post("/uploads", content=png_of_size(1, SIZE_MIB * 2**20), headers=headers)
        assert stored.status_code == 201, stored.text
        assert desk.remit("bot", "set", "daily", "--upload-mib", str(SIZE_MIB)).code == 0
        refused = http.post("/uploads", content=png_of_size(2, 1_000_000), headers=headers)
        assert (refused.status_code, "--upload-mib" in refused.text) == (429, True)
        assert home.sandbox.effects()["media"] == []

        for pid in process_tree(server._process.pid):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        server.restart()

        response = call(http, token, "propose_publish", **ARTICLE, featured_image=stored.json()["reference"])
        for _ in range(ROUNDS_MAX):
            status = response.json()["result"]["structuredContent"]
            if status.get("next_action") != "wait":
                break
            response = call(http, token, "query_command_status", command_id=status["command_id"], wait_seconds=5)
        assert status.get("state") == "AWAITING_APPROVAL", status
        assert len(home.sandbox.effects()["media"]) == 1
