"""The `[network]` settings and `remit connect --proxy` reach the HTTP clients."""

import asyncio
import base64
import json

from tests.adapters.raw_server import answering, reply, serving
from tests.stage.starter import launching
from tests.system.e2e.http_world import as_configured

LOGIN = base64.b64encode(b"me:proxy-canary")


def configure(home, network):
    config = home.path / "remit.toml"
    config.write_text(f"{config.read_text().partition('[site.blog]')[0]}\n[network]\n{network}\n")


async def test_doctor_uses_the_configured_proxy_and_names_a_refused_login(home):
    password = home.path / "secrets/proxy"
    password.touch(mode=0o600)
    password.write_text("proxy-canary\n")
    async with serving(answering(reply(407))) as proxy:
        site = f'[site.far]\nurl = "https://127.0.0.1:{proxy.port}"\nuser = "u"\npassword_file = "secrets/proxy"'
        login = 'proxy_user = "me"\nproxy_password_file = "secrets/proxy"'
        configure(home, f'proxy = "{proxy.url}"\n{login}\nno_proxy = []\n{site}')
        report = (await asyncio.to_thread(home.remit, "doctor")).stdout
    assert ("proxy_login_refused" in report, "proxy-canary" in report) == (True, False), report
    assert all(LOGIN in request for request in proxy.requests)


def test_a_password_in_the_proxy_url_is_refused_without_showing_it(home):
    configure(home, 'proxy = "http://me:proxy-canary@proxy.invalid:3128"')
    report = home.remit("doctor").stdout
    assert ("proxy_password_file" in report, "proxy-canary" in report) == (True, False), report


def test_doctor_reports_an_unusable_ca_file(home):
    configure(home, 'ca_file = "remit.toml"\n[links]\ncheck = true')
    assert "[network].ca_file" in home.remit("doctor").stdout


async def test_connect_reports_a_refusing_proxy_as_not_sent(home):
    home.issue()
    async with serving(answering(reply(403))) as proxy:
        words = ["connect", f"https://127.0.0.1:{proxy.port}/mcp", "--token-file", str(home.token)]
        command, *arguments = (*launching(), *words, "--proxy", proxy.url.replace("//", "//me:proxy-canary@"))
        entry = json.dumps({"mcpServers": {"remit": {"command": command, "args": arguments}}})
        async with as_configured(entry) as writer:
            assert "gateway_unreachable" in str(await writer.refused("query_command_status"))
    assert proxy.requests[0].startswith(b"CONNECT 127.0.0.1:")
    assert LOGIN in proxy.requests[0]
