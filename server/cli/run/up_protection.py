"""What `remit up` does and says about the ways around Remit."""

import errno
import platform
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from _remit.error_codes import ErrorCode
from capabilities.keyfile import PUBLIC_MODE, replace_file
from server.configuration.isolation import isolated_home
from server.configuration.listeners import CONSOLE_NAME
from server.configuration.loader import Config
from server.exits import CommandFailed


def bypass_line(config: Config) -> str:
    """Say whether the agent can get around Remit."""
    from server.doctor import bypasses, files

    if isolation := isolated_home(config.home):
        return f"Remit runs as {isolation.account}, so the account {isolation.person} has only a token."
    found = (*bypasses.check_bypasses(config), files._check_readable_credentials(config))
    codes = [symptom.code for symptom in found if symptom.code in bypasses.WAYS]
    by_tools = [code for code in codes if code in bypasses.WITHOUT_SHELL]
    if codes and not by_tools:
        return "An agent with shell access can bypass Remit. Run `remit doctor --all`."
    direct = [symptom for symptom in found if symptom.code == ErrorCode.DIRECT_ENTRY]
    advice = f" {direct[0].detail}. {direct[0].fix}" if direct else " `remit doctor` shows how to close each way."
    return bypasses.summarize(by_tools) + advice * bool(codes)


def console_name_warning(config: Config) -> str:
    """Chrome and Firefox resolve names under .localhost themselves. Safari asks macOS, which may not know them."""
    if platform.system() != "Darwin" or f"//{CONSOLE_NAME}" not in (config.settings.console.link() or ""):
        return ""
    try:
        socket.getaddrinfo(CONSOLE_NAME, None)
    except OSError:
        return f"Safari cannot open this link. Use Chrome or Firefox, or add `127.0.0.1 {CONSOLE_NAME}` to /etc/hosts."
    return ""


def client_token_file(config: Config, token_file: Path) -> Path:
    """Return the file from which the agent's client reads the token."""
    isolation = isolated_home(config.home)
    return isolation.tokens / token_file.name if isolation else token_file


def share_token(config: Config, token_file: Path) -> None:
    """Copy an isolated service's token to the folder that only it and the person can enter."""
    shared = client_token_file(config, token_file)
    if shared != token_file and token_file.exists():
        token = token_file.read_bytes()
        if not shared.exists() or shared.read_bytes() != token:
            replace_file(shared, token, mode=PUBLIC_MODE)


@contextmanager
def holding_console_port(config: Config) -> Iterator[None]:
    """Keep other accounts from serving a page at the passkeys' origin on the other loopback address.

    Browsers try both. The socket does not listen, so they go on to the console's own address.
    """
    console = config.settings.console
    with ExitStack() as stack:
        if isolated_home(config.home) and console.enabled and console.local:
            family, host = (socket.AF_INET, "127.0.0.1") if ":" in console.host else (socket.AF_INET6, "::1")
            try:
                stack.enter_context(socket.socket(family)).bind((host, console.port))
            except OSError as error:
                if error.errno == errno.EADDRINUSE:  # any other error means that nobody can use that address
                    problem = f"Another program has the console's port {console.port} on {host}."
                    raise CommandFailed("address_in_use", problem, "Stop it before you use a passkey.") from None
        yield
