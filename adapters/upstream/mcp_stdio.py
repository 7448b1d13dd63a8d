"""Runs an MCP server as a child process and exchanges messages with it over stdin and stdout.

The SDK's own stdio transport buffers a line of any length, so one large tool result could exhaust a worker's memory.
The server's stderr may hold secrets, so only its end is kept, to explain an exit.
"""

import signal
import subprocess
import tempfile
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

import anyio
from anyio.abc import ObjectReceiveStream, ObjectSendStream, Process
from mcp.client.stdio import get_default_environment
from mcp.os.posix.utilities import terminate_posix_process_tree
from mcp.shared.message import SessionMessage

from _remit.tls import default_authorities_pem
from adapters.http.network import NetworkSettings
from adapters.http.responses import BODY_BYTES_MAX
from adapters.upstream.mcp_limits import EDGE_BYTES, size_error, within_limits
from adapters.upstream.mcp_repair import parse_line
from execution.intents.redaction import register_secret

EXIT_S: Final = 2.0
_CLOSED: Final = (anyio.ClosedResourceError, anyio.BrokenResourceError, OSError)
_OUTPUT_BYTES_KEPT: Final = 32_768
_WATCHDOG: Final = 'read _; sleep "$2"; kill -s TERM -- "-$1" && sleep "$2" && kill -s KILL -- "-$1"'


@dataclass(frozen=True)
class ProcessExit:
    """A server closed its stdout. `status` is None if it still runs. `output` is not yet redacted."""

    status: int | None
    output: str

    def __str__(self) -> str:
        if self.status is None:
            return "closed its output"
        if self.status >= 0:
            return f"exited with status {self.status}"
        return f"was ended by signal {-self.status} ({signal.strsignal(-self.status)})"


@asynccontextmanager
async def stdio_transport(
    command: Sequence[str],
    env: Mapping[str, str],
    directory: Path | None,
    network: NetworkSettings,
    stderr: int = subprocess.DEVNULL,
    on_exit: Callable[[ProcessExit], None] = lambda ended: None,
) -> AsyncIterator[Any]:
    """Yield the streams for an SDK client. Raises OSError if the program cannot be started.

    on_exit: is called when the server ends by itself, before its unanswered requests fail.
    """
    async with AsyncExitStack() as stack:
        shared = _proxy_variables(network) | stack.enter_context(_certificate_variables(network))
        own = {name.upper() for name in env}
        variables = get_default_environment() | {name: shared[name] for name in shared if name.upper() not in own}
        if "@" in (proxy := shared.get("HTTPS_PROXY", "")):
            register_secret(stack, proxy.partition("://")[2])  # some servers have a tool that lists their environment
        to_client, incoming = anyio.create_memory_object_stream[SessionMessage]()
        outgoing, from_client = anyio.create_memory_object_stream[SessionMessage]()
        for stream in (to_client, incoming, outgoing, from_client):
            stack.callback(stream.close)
        errors = subprocess.PIPE if stderr == subprocess.DEVNULL else stderr
        process = await anyio.open_process(
            command, env={**variables, **env}, cwd=directory, stderr=errors, start_new_session=True
        )
        try:
            with suppress(OSError):  # a minimal container has no shell, and its processes end together anyway
                await stack.enter_async_context(_end_with_this_process(process.pid))
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(_forward_from_process, process, to_client, on_exit)
                tasks.start_soon(_forward_to_process, process, from_client, to_client)
                yield incoming, outgoing
                tasks.cancel_scope.cancel()
        finally:
            with anyio.CancelScope(shield=True):
                await _stop_process(process)


@asynccontextmanager
async def _end_with_this_process(group: int) -> AsyncIterator[None]:
    """Have a shell end the process group once its stdin closes, which also happens if this process is killed.

    Linux's parent-death signal would reach only a launcher such as npx, and not the server that it starts.
    """
    command = ["/bin/sh", "-c", _WATCHDOG, "remit-watchdog", str(group), f"{EXIT_S:.0f}"]
    quiet = subprocess.DEVNULL
    watchdog = await anyio.open_process(
        command, env=get_default_environment(), cwd="/", stdout=quiet, stderr=quiet, start_new_session=True
    )
    try:
        yield
    finally:
        with anyio.CancelScope(shield=True), suppress(*_CLOSED):
            with suppress(ProcessLookupError):
                watchdog.kill()
            await watchdog.aclose()


async def _forward_from_process(
    process: Process, to_client: ObjectSendStream[SessionMessage], on_exit: Callable[[ProcessExit], None]
) -> None:
    assert process.stdout is not None
    output = bytearray()

    def keep(printed: bytes) -> None:
        output.extend(printed)
        del output[:-_OUTPUT_BYTES_KEPT]

    async def read_stderr(stream: AsyncIterable[bytes]) -> None:
        with suppress(*_CLOSED):
            async for chunk in stream:
                keep(chunk)

    async with anyio.create_task_group() as tasks:
        if process.stderr:
            tasks.start_soon(read_stderr, process.stderr)
        with suppress(*_CLOSED):
            async for line in _read_lines(process.stdout):
                if message := parse_line(line):
                    await to_client.send(SessionMessage(message))
                elif b'"jsonrpc"' not in line:  # many servers also print banners and logs to stdout
                    keep(line + b"\n")
        tasks.cancel_scope.deadline = anyio.current_time() + EXIT_S / 2
        await process.wait()
    on_exit(ProcessExit(process.returncode, output.decode(errors="replace")))
    await to_client.aclose()


async def _forward_to_process(
    process: Process, from_client: ObjectReceiveStream[SessionMessage], to_client: ObjectSendStream[SessionMessage]
) -> None:
    assert process.stdin is not None
    with suppress(*_CLOSED):
        async for each in from_client:
            await process.stdin.send(each.message.model_dump_json(by_alias=True, exclude_unset=True).encode() + b"\n")
    await anyio.sleep(EXIT_S)  # if the server has exited, the reader first finds out why
    await from_client.aclose()
    await to_client.aclose()


async def _read_lines(chunks: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    """Yield each line. An oversized response becomes an error for its own request, so other calls are unaffected."""
    line, oversized = bytearray(), False
    async for chunk in chunks:
        for index, piece in enumerate(chunk.split(b"\n")):
            if index:
                yield size_error(bytes(line)) if oversized else within_limits(bytes(line))
                line, oversized = bytearray(), False
            line += piece
            if oversized := oversized or len(line) > BODY_BYTES_MAX:
                del line[EDGE_BYTES:-EDGE_BYTES]
    if line and not oversized:
        yield within_limits(bytes(line))


async def _stop_process(process: Process) -> None:
    """Close stdin as the protocol asks, and end the process group if the server does not exit."""
    assert process.stdin is not None
    try:
        with anyio.move_on_after(EXIT_S), suppress(*_CLOSED):
            await process.stdin.aclose()
            await process.wait()
    finally:
        if process.returncode is None:
            await terminate_posix_process_tree(process, EXIT_S)
        with anyio.move_on_after(EXIT_S), suppress(*_CLOSED):
            await process.aclose()


def _proxy_variables(network: NetworkSettings) -> dict[str, str]:
    if network.proxy is None:
        return {}
    login = ":".join(quote(part, safe="") for part in network.proxy.login or ())
    url = network.proxy.url.replace("://", f"://{login}@") if login else network.proxy.url
    variables = {"HTTP_PROXY": url, "HTTPS_PROXY": url, "NO_PROXY": ",".join(network.no_proxy)}
    return variables | {name.lower(): value for name, value in variables.items()} | {"NODE_USE_ENV_PROXY": "1"}


@contextmanager
def private_files(contents: Mapping[str, str]) -> Iterator[dict[str, str]]:
    """Yield the path of a temporary file for each text. They are outside the home, which may be hidden."""
    with ExitStack() as stack:
        paths = {}
        for name, text in contents.items():
            file = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="remit-")), "content")
            file.touch(mode=0o600)
            file.write_text(text, encoding="utf-8")
            paths[name] = str(file)
        yield paths


@contextmanager
def _certificate_variables(network: NetworkSettings) -> Iterator[dict[str, str]]:
    """Only Node's variable adds to the trusted certificates. The others replace them, so they get a combined file."""
    if network.ca_file is None:
        yield {}
        return
    with tempfile.NamedTemporaryFile(prefix="remit-ca-", suffix=".pem") as bundle:
        bundle.write(default_authorities_pem() + Path(network.ca_file).read_bytes())
        bundle.flush()
        names = ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "GIT_SSL_CAINFO")
        yield dict.fromkeys(names, bundle.name) | {"NODE_EXTRA_CA_CERTS": network.ca_file}
