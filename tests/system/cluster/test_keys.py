"""Follows docs/guides/keys.md on two exported gateways and an exported issuer, with the commands from the page."""

import json
import re
import shlex
import shutil
from collections import Counter

import pytest

from server.operations.access.key_rotation import OVERLAP_S
from tests.repo.tree import text
from tests.support.desk import Desk
from tests.system.cluster.deployment import deployment
from tests.system.cluster.workload import PENDING, article_id, effects, propose
from tests.system.e2e.http_world import tool_call

pytestmark = pytest.mark.services
ACCEPTED = ["accepted", "accepted"]


@pytest.fixture
def cluster(postgres_url, tmp_path):
    with deployment(tmp_path, postgres_url, postgres_url) as cluster:
        cluster.bot = cluster.remit("bot", "add", "nightly", "--system", "blog", "--secret")
        cluster.start("gateway-1", "gateway-2", "issuer", "worker-1")
        yield cluster


def section(heading):
    return text("docs/guides/keys.md").partition(f"\n## {heading}\n")[2].partition("\n## ")[0]


def documented_blocks(heading):
    """Return the lines of each `sh` block in the section."""
    blocks = re.findall(r"```sh\n(.*?)```", section(heading), re.DOTALL)
    return [block.strip().splitlines() for block in blocks]


def run(cluster, line, **names):
    """Run one line of the page in the operator's home, and return what it prints."""
    program, *words = (names.get(word, word).replace("homes/", f"{cluster.folder}/") for word in shlex.split(line))
    assert program == "remit"
    done = Desk(cluster.home).remit(*words, as_json=False)
    assert done.code == 0 or words == ["doctor"], done.stdout + done.stderr
    return " ".join(done.stdout.split())


def signing_key(cluster):
    return cluster.remit("keys", "ls")["keys"][0]["kid"]


def sign_in(cluster):
    """Return the exported issuer's response to the bot."""
    login = (cluster.bot["client_id"], cluster.bot["client_secret"])
    url = f"http://127.0.0.1:{cluster.ports['issuer']}/token"
    return cluster.http.post(url, auth=login, data={"grant_type": "client_credentials"}).json()


def verdicts(cluster, token):
    """Return what each gateway makes of the token."""
    headers = {"Authorization": f"Bearer {token}", "Accept": "application/json, text/event-stream"}
    found = []
    for url in cluster.gateway_urls():
        response = cluster.http.post(f"{url}/mcp", json=tool_call("query_command_status"), headers=headers).json()
        if "error" in response:
            found.append(response["error"]["data"]["code"])
        else:
            found.append(response["result"]["structuredContent"].get("code", "accepted"))
    return found


def let_the_overlap_pass(cluster):
    file = cluster.home / "keys/rotations.jsonl"
    rotation = json.loads(file.read_text())
    file.write_text(json.dumps(rotation | {"at": rotation["at"] - OVERLAP_S}) + "\n")


def test_a_rotation_refuses_no_valid_token(cluster):
    heading = "Rotate the key on several machines"
    update_gateways, update_issuer, (retire, *update_all) = documented_blocks(heading)
    assert int(re.search(r"Wait (\d+) minutes", section(heading))[1]) * 60 >= OVERLAP_S
    old_key, old_token = signing_key(cluster), cluster.token()

    said = []
    for line in (*update_gateways, *update_issuer):
        said.append(run(cluster, line))
        assert verdicts(cluster, old_token) == ACCEPTED, line
        assert verdicts(cluster, sign_in(cluster)["access_token"]) == ACCEPTED, line
    assert re.findall(r"remit export-home (\w+)", said[0]) == ["gateway", "issuer"]
    new_tokens = [cluster.token(), sign_in(cluster)["access_token"]]

    let_the_overlap_pass(cluster)
    retired = run(cluster, retire, KID=old_key)
    assert verdicts(cluster, old_token) == ACCEPTED
    assert "no longer accepted" not in retired
    assert "remit export-home gateway" in retired
    assert f"remit revoke key {old_key}" in retired
    for line in update_all:
        run(cluster, line)
        assert [verdicts(cluster, token) for token in new_tokens] == [ACCEPTED, ACCEPTED], line
    assert verdicts(cluster, old_token) == ["unknown_key", "unknown_key"]
    assert not list(cluster.folder.rglob(f"{old_key}.pem"))

    # No backup covers this installation, and only the operator's home has everything.
    for home, is_told in ((cluster.home, True), (cluster.folder / "gateway-1", False)):
        assert ("backup_not_checked" in Desk(home).remit("doctor", "--offline").stdout) is is_told


def test_a_leaked_key_is_replaced_and_only_the_genuine_command_runs(cluster):
    (revoke, *replace_key), update_all, find, cancel, release = documented_blocks("If the key has leaked")
    leaked_key, genuine_token = signing_key(cluster), sign_in(cluster)["access_token"]
    forged_token = cluster.token()
    log = cluster.home / "keys/issued.jsonl"
    forged_id = json.loads(log.read_text())["jti"]
    log.unlink()  # a forged token is one that the key signed, and no issuer logged
    first, second = cluster.gateway_urls()
    genuine = propose(cluster, [first], genuine_token, 1)["command_id"]
    forged = propose(cluster, [second], forged_token, 2)["command_id"]
    cluster.wait_for("the approval requests", lambda: len(cluster.sql(PENDING)) == 2)

    said = [run(cluster, revoke, KID=leaked_key)]
    assert verdicts(cluster, forged_token) == ["revoked", "revoked"]
    assert sign_in(cluster)["error_description"] == "revoked"
    said += [run(cluster, line, KID=leaked_key) for line in (*replace_key, *update_all)]
    assert "reinstate" not in " ".join(said)
    assert verdicts(cluster, forged_token) == ["unknown_key", "unknown_key"]
    assert verdicts(cluster, sign_in(cluster)["access_token"]) == ACCEPTED
    assert verdicts(cluster, cluster.token()) == ACCEPTED

    shutil.copy(cluster.folder / "issuer/keys/issued.jsonl", cluster.home / "keys/issued-issuer.jsonl")
    doctor, unfinished, events = (run(cluster, line, COMMAND=forged) for line in find)
    assert re.findall(r"tok_\w+", doctor) == [forged_id]
    assert article_id(1) in unfinished
    assert article_id(2) in unfinished
    assert json.loads(events)["events"][0]["body"]["token"] == forged_id

    for line in cancel:
        run(cluster, line, COMMAND=forged)
    for line in release:
        run(cluster, line, COMMAND=genuine)
    digest = cluster.remit("approve", genuine, "--show")["content_hash"]
    cluster.remit("approve", genuine, "--hash", digest, "--operator-key", cluster.home / "operators/olivia.pem")
    cluster.wait_for("both commands", lambda: cluster.states() == {genuine: "SUCCESS", forged: "COMPENSATED"})
    assert effects(cluster)["posts published"] == Counter([article_id(1)])
