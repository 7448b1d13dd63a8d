"""A sign-in whose result is pasted into the terminal."""

import asyncio
import os
import socket
import sys

from server.setup.wrapping.browser import BrowserSignIn


def test_a_browsers_unused_connection_prints_no_traceback(monkeypatch, caplog):
    async def sign_in(terminal, unused):
        browser, connected = BrowserSignIn(), asyncio.Event()

        async def serve(reader, writer):
            connected.set()
            await browser.serve(reader, writer)

        local = await asyncio.start_server(serve, "127.0.0.1", 0)
        unused.connect(local.sockets[0].getsockname())
        await connected.wait()
        await browser.open("https://remit.example.org/authorize?state=s1")
        os.write(terminal, b"http://127.0.0.1:1/callback?code=c1&state=s1\n")
        result = await browser.result()
        local.close()
        return result.code

    monkeypatch.setattr(BrowserSignIn, "show", lambda *_: None)
    terminal, stdin = os.openpty()
    with open(terminal, "wb"), open(stdin) as typed, socket.socket() as unused:
        monkeypatch.setattr(sys, "stdin", typed)
        assert asyncio.run(sign_in(terminal, unused)) == "c1"
    assert not caplog.records
