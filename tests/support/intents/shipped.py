"""Enables shipped systems in a test's home, and runs what their tests have in common."""

import json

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


async def page(desk, status):
    """Return the terminal's approval page on one line."""
    assert status.get("state") == "AWAITING_APPROVAL", status
    shown = await desk.asks("approve", status["command_id"], "--show", as_json=False)
    return " ".join(shown.stdout.split())


def stored_outside_secrets(desk, secret):
    """Return the files of the home, including the journal, that contain the secret."""
    files = (file for file in desk.home.rglob("*") if file.is_file() and file.parent.name != "secrets")
    return [file.name for file in files if secret.encode() in file.read_bytes()]
