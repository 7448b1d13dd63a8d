"""Values that are named or shaped like passwords do not reach the agent, and their mask is never stored."""

import base64
import gzip
import json

import pytest

from adapters.kubernetes.objects.changed_passwords import NEW_VALUE_MASK, like_saved
from adapters.kubernetes.objects.content import LAST_APPLIED
from adapters.kubernetes.objects.passwords import mask_rows, mask_text, mask_value
from execution.core.calls.refusals import CREDENTIAL_MASK
from tests.adapters.kubernetes.custom_kinds import create_custom
from tests.adapters.kubernetes.shop import TOOLS, config_map, containers, deployment, direct, fields, manifest
from tests.support.connectors import call, connected
from tests.support.kubernetes.calls import WEB, refusal, serve_log
from tests.support.leaks import files_with
from tests.support.services import wait_until

PASSWORD = {"name": "DB_PASSWORD", "value": "canary"}


@pytest.fixture
async def masked(cluster, namespace):
    async with direct(cluster.settings(namespace, mask_credentials=True)) as tools:
        yield tools


@pytest.mark.parametrize(
    "text",
    [
        "connecting to postgres://shop:@@db:5432/shop",
        "redis://:@@cache:6379",
        "shop:@@tcp(db:3306)/shop",
        "host=db password=@ sslmode=require",
        "Server=db;Password=@;User Id=shop",
        "GET /hook?access_token=@&page=2",
        "db:\n  password: @\n  user: shop",
        "password: |\n  @\nuser: shop",
        "spring.datasource.password = @",
        "export AWS_SECRET_ACCESS_KEY='@'",
        '{"level":"info","clientSecret":"@","user":"shop"}',
        '"{\\"apiKey\\":\\"@\\"}"',
        "- name: SMTP_PASS\n  value: @\n- name: A",
        '{"name":"db.password","value":"@"}',
        'Name:"DB_PASSWORD", Value:"@"',
        "mysql --password @ --user shop",
        "requirepass @",
        "mysqldump -u root -p@ shop",
        "DB_PASSWORD_READONLY=@",
        "<password>@</password>",
    ],
)
@pytest.mark.parametrize("password", ["canary", "C4n/a+r=y!9"])
def test_a_password_in_a_text_is_masked_and_the_rest_stays(text, password):
    assert mask_text(text.replace("@", password, 1)) == text.replace("@", CREDENTIAL_MASK, 1)


@pytest.mark.parametrize(
    "value",
    [
        "failed to get token: connection refused",
        'FATAL: password authentication failed for user "shop"',
        "see http://docs:8080/users/a@example.com and git@example.com:shop.git",
        "image: registry:5000/web@sha256:0123",
        "password: ${DB_PASSWORD}\npassword_file: /run/secrets/db\nmax_tokens: 100",
        {"secretName": "tls", "existingSecret": "db", "automountServiceAccountToken": True, "topologyKey": "zone"},
        {"name": "DB_PASSWORD", "valueFrom": {"secretKeyRef": {"name": "db", "key": "password"}}},
        {"name": "URL", "value": "postgres://shop:$(DB_PASSWORD)@db/shop"},
        {"nginx.ingress.kubernetes.io/auth-secret": "basic-auth"},
        ["--use-token", "--port=80"],
    ],
)
def test_references_and_messages_stay_readable(value):
    assert mask_value(value) == value


async def test_objects_lists_errors_and_logs_are_masked(masked, shop):
    wait_until(lambda: shop.get("serviceaccounts", "default"), timeout_s=60)
    container = {"name": "run", "image": "run:1", "env": [PASSWORD], "args": ["--api-key", "canary", "--token=canary"]}
    shop.create(manifest("Pod", "run", spec={"containers": [container]}))
    helm = {"parameters": [{"name": "db.password", "value": "canary"}], "valuesObject": {"rootPassword": "canary"}}
    create_custom(shop, "Application", "store", spec={"source": {"helm": helm}})
    about = {"kind": "Pod", "name": "run", "namespace": shop.namespace}
    shop.create(manifest("Event", "failed", involvedObject=about, message="no route to amqp://shop:canary@queue"))
    renamed = [{"op": "add", "path": "/spec/containers/0/env/-", "value": {"name": "A", "value": "1"}}]
    results = [
        await masked.read("get", kind="pod", name="run"),
        await masked.read("get", kind="application", name="store"),
        await masked.read("get", kind="events"),
    ]
    refused = await refusal(masked.preview("patch", kind="pod", name="run", patch=renamed))
    assert "canary" not in refused.message
    serve_log(masked, ["connecting to postgres://shop:canary@db/shop"])
    results += [await masked.read("logs", name="run"), await masked.read("logs", name="run", contains="postgres")]
    for text in map(json.dumps, results):
        assert ("canary" in text, CREDENTIAL_MASK in text) == (False, True), text
    assert (await masked.read("logs", name="run", contains="shop:c"))["matches"] == 0


async def test_the_mask_is_not_written_and_other_fields_can_change(masked, shop):
    shop.create(deployment(replicas=0, env=[PASSWORD]))
    read = (await masked.read("get", **WEB))["object"]
    copy = [{"op": "copy", "from": "/spec/template/spec/containers/0/env/0/value", "path": "/spec/strategy/type"}]
    for tool, arguments in [
        ("apply", {"manifest": read}),
        ("apply", {"manifest": config_map(url=f"postgres://shop:{CREDENTIAL_MASK}@db")}),
        ("patch", WEB | {"patch": {"spec": read["spec"]}}),
        ("patch", WEB | {"patch": copy}),
    ]:
        assert (await refusal(masked.preview(tool, **arguments))).code == "masked_value"
    await masked.undo(await masked.run("patch", **WEB, patch=containers({"name": "web", "env": None})))
    assert shop.container()["env"] == [PASSWORD]


async def test_a_cluster_that_was_wrapped_earlier_is_not_masked(tools, shop):
    shop.create(config_map(password="canary"))
    assert (await tools.read("get", kind="cm", name="settings"))["object"]["data"] == {"password": "canary"}


async def test_secrets_are_masked_by_their_format_in_manifests_and_helm_releases(masked, shop):
    release = json.dumps({"name": "shop", "info": {"status": "deployed"}, "config": {"password": "canary"}} | PASSWORD)
    packed = base64.b64encode(gzip.compress(release.encode())).decode()
    files = {
        "fluent-bit.conf": "[OUTPUT]\n    Name es\n    HTTP_User elastic\n    HTTP_Passwd canary\n    Port 9200\n",
        "userlist.txt": '"shop" "canary"\n',
        "init.sql": "CREATE ROLE shop LOGIN PASSWORD 'canary';",
        "release": packed,
    }
    shop.create(config_map(**files))
    env = [{"name": name, "value": "canary"} for name in ("VAULT_DEV_ROOT_TOKEN_ID", "RABBITMQ_ERLANG_COOKIE")]
    shop.create(deployment(replicas=0, env=env, command=["curl", "-s", "-u", "shop:canary", "http://search/"]))
    text = json.dumps([await masked.read("get", kind="cm", name="settings"), await masked.read("get", **WEB)])
    assert ("canary" in text, packed[20:60] in text) == (False, False), text
    assert [each for each in ("HTTP_User elastic", "Port 9200", "http://search/", "shop:") if each not in text] == []


def test_a_list_shows_the_name_of_a_secret():
    rows = [{"name": "shop", "secret": "shop-tls"}, {"name": "hook", "secret": "9f8e7d6c5b4a39281706f5e4d3c2b1a0"}]
    assert [row["secret"] for row in mask_rows(rows)] == ["shop-tls", CREDENTIAL_MASK]


async def test_a_secret_that_does_not_change_is_not_saved_and_survives_the_undo(masked, shop):
    shop.create(deployment(replicas=0, env=[PASSWORD], args=["--token", "canary"]))
    undo = await masked.run("patch", **WEB, patch=containers({"name": "web", "image": "web:2"}))
    saved = undo.original.saved
    assert "canary" not in json.dumps(saved)
    live = shop.get("deployments", "web")
    assert like_saved(live, saved["before"], saved["after"])["spec"] == saved["after"]["spec"]
    await masked.undo(undo)
    assert [shop.container()[key] for key in ("image", "env", "args")] == ["web:1", [PASSWORD], ["--token", "canary"]]


async def test_a_secret_that_changed_since_the_preview_stops_the_write(masked, shop):
    shop.create(config_map(password="canary"))
    change = {"kind": "cm", "name": "settings", "patch": {"data": {"password": "other"}}}
    assert fields(await masked.preview("patch", **change)) == {"data.password": (CREDENTIAL_MASK, NEW_VALUE_MASK)}
    approved = await masked.approved("patch", **change)
    shop.patch("configmaps", "settings", {"data": {"password": "theirs"}})
    assert (await refusal(TOOLS["patch"].apply(approved))).code == "current_value_changed"
    assert shop.data() == {"password": "theirs"}


async def test_pages_name_a_secret_without_its_value_and_the_undo_restores_it(shop, tmp_path, limited_token):
    shop.create(config_map(password="canary"))
    desk = shop.home(tmp_path / "home", limited_token, mask_credentials=True)
    change = {"kind": "cm", "name": "settings", "patch": {"data": {"password": "other"}}}
    async with connected(desk) as agent:
        planned = await agent.plan(call("prod_patch", **change), call("prod_delete", kind="cm", name="settings"))
        pages = [await agent.page(planned)]
        assert [file.name for file in desk.home.glob("*.db*") if b"canary" in file.read_bytes()] == []
        done = await agent.approve(planned)
        pages.append(await agent.page(undo := await agent.propose_undo(done)))
        undone = await agent.approve(undo)
    assert [each["state"] for each in (done, undone)] == ["SUCCESS"] * 2
    assert shop.data() == {"password": "canary"}
    assert ["data.password" in page and NEW_VALUE_MASK in page for page in pages] == [True, True]
    assert "canary" not in json.dumps([planned, done, undone, pages])
    assert [file.name for file in desk.home.glob("*.db*") if b"canary" in file.read_bytes()] == []


async def test_after_a_change_and_its_undo_the_old_secret_is_in_no_file_of_the_home(shop, tmp_path, limited_token):
    secret = "the-0ld-passw0rd"
    data = {"app.conf": f"workers = 2\npassword = {secret}\n"}
    container = {"env": [PASSWORD | {"value": secret}], "args": ["--token", secret]}
    for body in (config_map(**data), deployment(replicas=0, **container)):
        body["metadata"]["annotations"] = {LAST_APPLIED: json.dumps(body)}
        shop.create(body)
    shop.create(config_map("plain", workers="2"))
    desk = shop.home(tmp_path / "home", limited_token, mask_credentials=True)
    calls = [
        ("prod_patch", {"kind": "cm", "name": "settings", "patch": {"data": {"app.conf": "password = an0ther-one"}}}),
        ("prod_patch", WEB | {"patch": containers({"name": "web", "env": [PASSWORD]})}),
        ("prod_delete", WEB),
    ]
    async with connected(desk) as agent:
        await agent.run("prod_patch", {"kind": "cm", "name": "plain", "patch": {"data": {"workers": "3"}}})
        assert files_with('"ciphertext"', desk.home) == []
        for tool, arguments in calls:
            done = await agent.run(tool, arguments)
            page = await agent.page(waiting := await agent.propose_undo(done))
            undone = await agent.approve(waiting)
            assert [each["state"] for each in (done, undone)] == ["SUCCESS"] * 2
            assert (shop.data(), {key: shop.container()[key] for key in container}) == (data, container)
            assert secret not in json.dumps([done, page, undone])
        await desk.asks("backup", str(tmp_path / "all.tar.gz"), "--allow-unencrypted")
        assert "all.tar.gz" in files_with('"ciphertext"', tmp_path)
        assert files_with(secret, tmp_path) == []
    assert files_with(secret, tmp_path) == []


@pytest.mark.parametrize("tool", ["apply", "patch"])
async def test_a_file_with_masked_lines_can_be_edited(masked, tools, shop, tool):
    text = "# requirepass canary1\nmasterauth canary2\nmaxmemory 1gb\n"
    shop.create(config_map(conf=text))
    named = {"kind": "cm", "name": "settings"}
    edited = (await masked.read("get", **named))["object"]["data"]["conf"].replace("1gb", "2gb")
    assert edited.count(CREDENTIAL_MASK) == 2
    patch = named | {"patch": {"data": {"conf": edited}}}
    done = await masked.run(tool, **({"manifest": config_map(conf=edited)} if tool == "apply" else patch))
    assert (await tools.read("get", **named))["object"]["data"] == {"conf": text.replace("1gb", "2gb")}
    await masked.undo(done)
    assert (await tools.read("get", **named))["object"]["data"] == {"conf": text}
