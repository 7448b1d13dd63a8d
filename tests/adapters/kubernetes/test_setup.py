"""`remit wrap --kubernetes`, `unwrap`, `doctor` and backups, against a real API server."""

import asyncio
import io
import json
import os
import shutil
import stat
import tomllib

import pytest

from server.configuration.loader import load_config
from server.hosting.isolated.checks import obstacles
from tests.adapters.kubernetes.kubeconfigs import V1, Plugin, own_kubeconfig, save_kubeconfig, switch_context
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.connectors import connected
from tests.support.ports import free_port


def wrap(desk, *options):
    done = desk.remit("wrap", "prod", "--kubernetes", "--yes", *options)
    assert done.code == 0, done.stdout
    return done


def refused(desk, *options):
    """Return the error of a first run, which must leave nothing behind."""
    done = desk.remit("wrap", "prod", "--kubernetes", "--yes", *options)
    assert (done.code != 0, desk.home.exists()) == (True, False), done.stdout
    assert "canary" not in done.stdout + done.stderr
    return done.document["error"]


def section(desk):
    return tomllib.loads(desk.settings.read_text())["intent"]["prod"]


def test_the_context_is_copied_and_only_a_private_file_has_the_token(desk, cluster, namespace, limited_token):
    save_kubeconfig(cluster, {"token": limited_token}, namespace)
    done = wrap(desk)
    saved = section(desk)
    assert (saved["server"], saved["namespaces"], saved["cluster_wide"]) == (cluster.server, [namespace], False)
    assert saved["mask_credentials"] is True
    assert saved["wait_ready_s"] == 300
    holders = [file for file in desk.home.rglob("*") if file.is_file() and limited_token.encode() in file.read_bytes()]
    assert holders == [desk.home / saved["credential_file"]]
    assert stat.S_IMODE(holders[0].stat().st_mode) == 0o600
    assert limited_token not in done.stdout + done.stderr
    access = done.document["access"]
    assert (access["user"].endswith(":remit"), access["is_administrator"]) == (True, False)
    assert "Deployments" in access["namespaces"][0]["changes"]
    assert "may read none" in str(wrap(desk, "--namespace", f"{namespace},default").document["notes"])


def test_several_files_are_merged_and_paths_are_relative_to_their_own_file(desk, cluster, tmp_path, monkeypatch):
    folder = tmp_path / "with space"
    folder.mkdir()
    cluster.client_certificate(folder, "anna")
    shutil.copy(cluster.ca_file, folder)
    user = {"client-certificate": "client.crt", "client-key": "./client.key"}
    keys = {"certificate_authority": "ca.crt", "certificate_authority_data": None, "tls_server_name": "kubernetes.test"}
    second = save_kubeconfig(cluster, user, file=folder / "config", **keys)
    second.write_bytes(b"\xef\xbb\xbf# mine\r\n" + second.read_bytes().replace(b"\n", b"\r\n"))
    context = {"name": "first", "context": {"cluster": "test", "user": "test", "namespace": "kube-public"}}
    first = tmp_path / "first"
    first.write_text(json.dumps({"current-context": "first", "contexts": [context], "users": None}, indent="\t"))
    shadowed = save_kubeconfig(cluster, {"token": "wrong"}, file=tmp_path / "third")
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(map(str, (tmp_path / "missing", first, "", second, shadowed))))
    assert wrap(desk).document["access"]["user"] == "anna"
    assert (section(desk)["context"], section(desk)["namespaces"]) == ("first", ["kube-public"])
    shutil.rmtree(folder)
    shadowed.unlink()
    assert wrap(desk).document["access"]["user"] == "anna"


def test_running_it_again_renews_the_credential_and_keeps_the_target(desk, cluster, namespace, limited_token):
    save_kubeconfig(cluster, {"token": cluster.admin_token}, namespace)
    wrap(desk, "--namespace", "*", "--cluster-wide")
    before = desk.settings.read_text() + "burst = 7  # mine\n"
    desk.settings.write_text(before)
    save_kubeconfig(cluster, {"token": limited_token}, namespace)
    switch_context(cluster, "default")
    assert desk.remit("wrap", "prod", "--yes").document["access"]["user"].endswith(":remit")
    assert (desk.settings.read_text(), section(desk)["namespaces"]) == (before, [namespace, "*"])

    save_kubeconfig(cluster, {"token": "of-another-cluster"}, server=f"https://127.0.0.1:{free_port()}")
    assert "saved credential stays" in wrap(desk, "--no-cluster-wide").stderr
    assert (section(desk)["server"], section(desk)["cluster_wide"]) == (cluster.server, False)
    files = {file: file.read_bytes() for file in (desk.settings, *desk.home.glob("secrets/*"))}
    assert desk.remit("wrap", "prod", "--yes", "--context", "test").code != 0
    assert {file: file.read_bytes() for file in files} == files


def test_another_spelling_of_the_url_is_the_same_cluster(desk, cluster, namespace, limited_token):
    server = cluster.server.replace("https://127.0.0.1", "HTTPS://LocalHost")
    for token in (cluster.admin_token, limited_token):
        save_kubeconfig(cluster, {"token": token}, namespace, server=server, tls_server_name="kubernetes.test")
        done = wrap(desk)
    assert ("until now" in done.stderr, done.document["access"]["user"].endswith(":remit")) == (False, True)


def test_a_plugin_is_shown_and_runs_only_after_the_answer(desk, cluster, monkeypatch):
    plugin = Plugin(own_kubeconfig().parent)
    plugin.issues(token=cluster.admin_token)
    save_kubeconfig(cluster, plugin.user(command="./get-token", args=["--client-secret=canary", "--token", "canary"]))
    monkeypatch.setenv("AWS_PROFILE", "production")
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
    declined = desk.remit("wrap", "prod", "--kubernetes")
    assert (declined.document["error"]["code"], plugin.runs, desk.home.exists()) == ("not_confirmed", 0, False)
    assert f"AWS_PROFILE=production {plugin.file} --client-secret=HIDDEN --token HIDDEN" in declined.stderr
    monkeypatch.setattr("sys.stdin", io.StringIO("\n"))
    assert (desk.remit("wrap", "prod", "--kubernetes").code, plugin.runs) == (0, 1)
    assert "AWS_PROFILE=production" in plugin.log
    assert any("prod signs in" in each for each in obstacles(load_config(desk.home)))


def test_skipping_the_certificate_check_is_warned_about(desk, cluster):
    keys = {"insecure_skip_tls_verify": True, "certificate_authority_data": None}
    save_kubeconfig(cluster, {"token": cluster.admin_token}, **keys)
    assert "insecure-skip-tls-verify" in wrap(desk).stderr
    save_kubeconfig(cluster, {"token": cluster.admin_token})
    assert "insecure" not in wrap(desk).stderr + desk.settings.read_text()


@pytest.mark.parametrize(
    ("user", "keys", "expected"),
    [
        ({"token": "canary"}, {}, "refused the credential"),
        ({}, {}, "signed in"),
        ({"token": "canary\ncanary"}, {}, "malformed"),
        ({"token": "canary", "as": "viewer"}, {}, "impersonation"),
        ({"auth-provider": {"name": "oidc", "config": {"id-token": "canary"}}}, {}, "auth-provider"),
        ({"tokenFile": "missing"}, {}, "missing"),
        ({"client-certificate-data": "Y2FuYXJ5"}, {}, "client certificate"),
        ({"exec": {"apiVersion": V1, "command": "no-such-plugin"}}, {}, "not found"),
        ({"exec": {"apiVersion": f"{V1}alpha1", "command": "true"}}, {}, "apiVersion"),
        ({"exec": {"apiVersion": V1, "command": "false"}}, {}, "exit status 1"),
        ({"token": "canary"}, {"certificate_authority_data": "Y2FuYXJ5"}, "no PEM certificate"),
        ({"token": "canary"}, {"tls_server_name": "other.test"}, "certificate is not valid"),
        ({"token": "canary"}, {"server": "https://me:canary@127.0.0.1"}, "without credentials"),
        ({"token": "canary"}, {"proxy_url": "socks5://me:canary@127.0.0.1:1"}, "proxy"),
    ],
)
def test_an_unusable_context_is_explained(desk, cluster, user, keys, expected):
    save_kubeconfig(cluster, user, **keys)
    assert expected in refused(desk)["message"]


def test_the_proxy_of_the_context_or_the_shell_is_used_and_its_password_is_not_shown(desk, cluster, monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", f"me:canary@127.0.0.1:{free_port()}")
    save_kubeconfig(cluster, {"token": cluster.admin_token}, server="https://cluster.invalid")
    assert "proxy is unreachable" in refused(desk)["message"]
    save_kubeconfig(cluster, {"token": cluster.admin_token}, proxy_url=f"http://me:canary@127.0.0.1:{free_port()}")
    assert "proxy is unreachable" in refused(desk)["message"]
    save_kubeconfig(cluster, {"token": cluster.admin_token})
    assert "proxy" not in wrap(desk).stderr.replace(str(desk.home.parent), "")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (None, "no kubeconfig"),
        ("", "no current context"),
        ("users:\n- token: canary: canary", "line 2"),
        ("- canary", "structure"),
        ("current-context: a\ncontexts: [{name: a, context: {cluster: gone}}]", '"gone"'),
    ],
)
def test_a_broken_kubeconfig_is_explained(desk, text, expected):
    if text is not None:
        own_kubeconfig().write_text(text)
    assert expected in refused(desk)["message"]


def test_wrong_options_are_explained(desk, cluster):
    file = save_kubeconfig(cluster, {"token": cluster.admin_token}, file=own_kubeconfig().with_name("other"))
    named = ("--kubeconfig", str(file))
    assert refused(desk, *named, "--context", "tset")["fix"].endswith(": test.")
    assert '"Shop"' in refused(desk, *named, "--namespace", "Shop")["message"]
    assert 'no namespace "absent"' in refused(desk, *named, "--namespace", "absent")["message"]
    assert refused(desk, *named, "--read", "get")["code"] == "usage"
    assert desk.remit("wrap", "prod", "--namespace", "shop").document["error"]["fix"] == "Add --kubernetes."


async def test_another_context_stops_waiting_calls_and_rules(desk, cluster, namespace):
    prices = f"/api/v1/namespaces/{namespace}/configmaps/prices"
    cluster.create(prices.rpartition("/")[0], {"metadata": {"name": "prices"}, "data": {"tea": "3"}})
    save_kubeconfig(cluster, {"token": cluster.admin_token}, namespace, name="staging")
    await asyncio.to_thread(wrap, desk)
    change = {"kind": "cm", "name": "prices", "patch": {"data": {"tea": "4"}}}
    async with connected(desk) as agent:
        waiting = await agent.propose("prod_patch", change)
    cluster.create(prices.rpartition("/")[0], {"metadata": {"name": "stock"}})
    free = [word for fact in ("action", "kind", "namespace", "name", "fields") for word in ("--any", fact)]
    added = await desk.asks("rule", "add", "edits", "--intent", "prod", "--count", "9", *free)
    assert added.code == 0, added.stdout
    async with connected(desk, "--allow-rules") as agent:
        assert (await agent.propose("prod_patch", change | {"name": "stock"}))["state"] == "SUCCESS"

    save_kubeconfig(cluster, {"token": cluster.admin_token}, namespace, name="production")
    await asyncio.to_thread(wrap, desk, "--context", "production")
    async with connected(desk, "--allow-rules") as agent:
        assert (await agent.approve(waiting))["state"] != "SUCCESS"
        later = await agent.propose("prod_patch", change | {"patch": {"data": {"tea": "5"}}})
    assert (later["state"], cluster.admin.get(prices).json()["data"]) == ("AWAITING_APPROVAL", {"tea": "3"})


async def test_a_restored_backup_works_without_the_kubeconfig_and_unwrap_removes_it(desk, cluster, namespace, tmp_path):
    async def codes():
        report = await desk.asks("doctor")
        assert "config_invalid" not in report.stdout
        return report.stdout

    cluster.create(f"/api/v1/namespaces/{namespace}/configmaps", {"metadata": {"name": "prices"}})
    save_kubeconfig(cluster, {"token": cluster.admin_token}, namespace)
    assert (await desk.asks("wrap", "prod", "--kubernetes", "--yes")).code == 0
    assert "kubeconfig_readable" in await codes()
    own_kubeconfig().unlink()
    assert "kubeconfig_readable" not in await codes()
    assert not any("prod" in each for each in obstacles(load_config(desk.home)))

    (tmp_path / "backups").mkdir()
    assert (await desk.asks("backup", str(tmp_path / "backups"), "--allow-unencrypted")).code == 0
    shutil.rmtree(desk.home)
    moved = WrapDesk(tmp_path / "moved")
    restored = await moved.asks("restore", str(next((tmp_path / "backups").iterdir())))
    assert restored.code == 0, restored.stdout
    assert (await moved.asks("freeze", "off", "--all")).code == 0
    async with connected(moved) as agent:
        assert "prices" in str(await agent.read("prod_get", kind="cm"))
    removed = await moved.asks("unwrap", "prod", "--yes")
    assert removed.code == 0, removed.stdout
    assert ("intent.prod" in moved.settings.read_text(), list(moved.home.glob("secrets/prod.*"))) == (False, [])


def test_setup_gives_the_rule_that_an_account_lacks_for_disruption_budgets(desk, cluster, shop, limited_token):
    save_kubeconfig(cluster, {"token": limited_token}, shop.namespace)
    assert "disruption" not in str(wrap(desk).document["notes"])
    shop.patch("roles", "remit", {"rules": [{"apiGroups": ["", "apps"], "resources": ["*"], "verbs": ["*"]}]})
    assert "poddisruptionbudgets" in str(wrap(desk).document["notes"])
