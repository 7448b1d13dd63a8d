"""Enables shipped systems in a test's home, and runs what their tests have in common."""

import json

from server.setup.authoring.fixtures import Fixtures
from tests.testbeds.vendors import cloudflare, google, indexnow, wechat


def set_options(desk, settings, secrets):
    """Return the --set options. The secrets go into files beside the home."""
    given = dict(settings)
    for key, value in secrets.items():
        given[f"{key}_file"] = file = desk.home.parent / f"given.{key}"
        file.write_text(value)
    return [word for key, value in given.items() for word in ("--set", f"{key}={value}")]


def try_to_enable(desk, name, settings, **secrets):
    return desk.remit("wrap", name, "--yes", *set_options(desk, settings, secrets))


def enable(desk, name, settings, **secrets):
    done = try_to_enable(desk, name, settings, **secrets)
    assert done.code == 0, done.stdout
    return done


def enable_cloudflare(desk, mock):
    return enable(desk, "cloudflare", {"url": mock.url, "zone_id": cloudflare.ZONE_ID}, token=cloudflare.TOKEN)


def enable_indexnow(desk, mock, site=None):
    """The mock serves the key's file, so the site must be below its URL."""
    return enable(desk, "indexnow", {"url": mock.url, "site": site or mock.url}, key=indexnow.KEY)


def enable_wechat(desk, mock):
    return enable(desk, "wechat", {"url": mock.url, "app_id": wechat.APP_ID}, app_secret=wechat.APP_SECRET)


def enable_google(desk, mock):
    settings = {**mock.settings, "ga4_property": google.GA4_PROPERTY}
    return enable(desk, "google", settings, service_account=google.key_file())


def fault_test(desk, name, arguments, *options):
    """Run `remit intent test`, which must pass, and return its scenarios by name."""
    is_tool = "." in name
    arguments = {"arguments": arguments} if is_tool else arguments
    done = desk.remit("intent", "test", name, "--place", "default", "--arguments", json.dumps(arguments), *options)
    assert (done.code, done.document.get("result"), done.document.get("not_run")) == (0, "passed", []), done.stdout
    scenarios = {each["scenario"]: each for each in done.document["scenarios"]}
    for each in scenarios.values() if is_tool else ():
        each["arguments"] = each["arguments"]["arguments"]
    return scenarios


def with_setup(monkeypatch, setup):
    """Do what --setup does, in this process, which has the mock. `setup` takes and returns the arguments."""
    plain = Fixtures.arguments

    def arguments(fixtures):
        given = plain(fixtures)
        return {"arguments": setup(given["arguments"])} if "arguments" in given else setup(given)

    monkeypatch.setattr(Fixtures, "arguments", arguments)


def applied(scenarios):
    """Return the arguments of the scenarios that must have had their effect."""
    return [each["arguments"] for each in scenarios.values() if each["state"] == "SUCCESS"]


async def propose(agent, intent, **arguments):
    """Propose a Python intent, and wait for its page or its refusal."""
    status = await agent.send(f"propose_{intent}", {**arguments, "wait_seconds": 20})
    return await agent.settled(status) if status.get("next_action") == "wait" else status


def code_of(status):
    """Return the code of a refusal or of a failure."""
    return status.get("error_code", status.get("code"))


async def page(desk, status):
    """Return the terminal's approval page on one line."""
    assert status.get("state") == "AWAITING_APPROVAL", status
    shown = await desk.asks("approve", status["command_id"], "--show", as_json=False)
    return " ".join(shown.stdout.split())


def stored_outside_secrets(desk, secret):
    """Return the files of the home, including the journal, that contain the secret."""
    files = (file for file in desk.home.rglob("*") if file.is_file() and file.parent.name != "secrets")
    return [file.name for file in files if secret.encode() in file.read_bytes()]
