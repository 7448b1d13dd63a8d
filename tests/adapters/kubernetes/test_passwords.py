"""Values that are named or shaped like passwords do not reach the agent, and their mask is never stored."""

import json

import pytest

from adapters._kubernetes.objects.passwords import mask_text, mask_value
from execution.api.redaction import CREDENTIAL_MASK
from tests.adapters.kubernetes.custom_kinds import create_custom
from tests.adapters.kubernetes.shop import config_map, containers, deployment, direct, manifest
from tests.adapters.kubernetes.test_on_call import WEB, serve_log
from tests.adapters.kubernetes.test_previews import refusal
from tests.connectors import call, connected
from tests.services import wait_until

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


async def test_the_approver_sees_the_old_value_and_the_agent_does_not(shop, tmp_path, limited_token):
    shop.create(config_map(password="canary"))
    desk = shop.home(tmp_path / "home", limited_token, mask_credentials=True)
    change = {"kind": "cm", "name": "settings", "patch": {"data": {"password": "other"}}}
    async with connected(desk) as agent:
        planned = await agent.plan(call("prod_patch", **change), call("prod_delete", kind="cm", name="settings"))
        assert "canary" in await agent.page(planned)
        done = await agent.approve(planned)
        undone = await agent.undo(done)
        single = await agent.run("prod_patch", change | {"namespace": shop.namespace})
    assert [each["state"] for each in (done, undone, single)] == ["SUCCESS"] * 3
    assert "canary" not in json.dumps([planned, done, undone, single])
