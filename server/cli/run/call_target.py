"""Chooses the gateway and the token for `remit call`: those of a home, of a joined server, or the ones given."""

from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from pathlib import Path

from _remit.error_codes import ErrorCode
from _remit.platform import POSIX
from adapters.http.network import DIRECT, Proxy
from server.cli.version import installed_version
from server.configuration.loader import HOME_VARIABLE, environment_variable, existing_home, load_config, state_folder
from server.configuration.sign_in_files import saved_urls
from server.configuration.urls import is_safe_url
from server.endpoints.connect.stdio_proxy import NO_TOKEN_FILE, RemoteGateway, RenewingTokens, open_remote_gateway
from server.exits import CommandFailed, ExitCode


@dataclass(frozen=True, slots=True)
class CallTarget:
    """`file` holds a token, or the sign-in that renews one."""

    url: str
    file: Path
    ca: Path | None = None
    proxy: Proxy | None = None
    sign_in: RenewingTokens | None = None

    def open(self) -> AbstractAsyncContextManager[RemoteGateway]:
        return open_remote_gateway(self.url, self.file, installed_version(), self.ca, self.proxy, sign_in=self.sign_in)


def bot_target(home: Path | None, url: str | None, bot: str, key_file: Path | None, ca: Path | None) -> CallTarget:
    """Raises CommandFailed or ConfigError."""
    from server.endpoints.connect.bot_sign_in import BotSignIn, load_bot_key

    if url is not None:
        url = _mcp_url(url)
    elif POSIX and _has_home(home):
        url = load_config(home).settings.http.url()
    url = _safe_url(url)
    return CallTarget(url, NO_TOKEN_FILE, ca, sign_in=BotSignIn(url, bot, load_bot_key(key_file), ca, None))


def choose_target(home: Path | None, url: str | None, token_file: Path | None, ca: Path | None) -> CallTarget:
    """Raises CommandFailed or ConfigError."""
    sign_ins = {file: server for file, server in saved_urls(state_folder()).items() if server}
    if url is None and POSIX and (not sign_ins or _has_home(home)):
        return _home_target(home, token_file, ca)
    if url is not None:
        url = _mcp_url(url)
        sign_ins = {file: server for file, server in sign_ins.items() if server == url}
    if token_file is None:
        return _joined_target(sign_ins, ca)
    return CallTarget(_safe_url(url), _existing_token_file(token_file), ca)


def _mcp_url(url: str) -> str:
    return f"{url.rstrip('/').removesuffix('/mcp')}/mcp"


def _safe_url(url: str | None) -> str:
    if url is None or not is_safe_url(url):
        fix = "Pass --url with an https:// URL. http:// is allowed only for 127.0.0.1 and localhost."
        raise CommandFailed(
            ErrorCode.USAGE, "The gateway's URL is missing, or not safe for a token.", fix, ExitCode.USAGE
        )
    return url


def _has_home(option: Path | None) -> bool:
    return bool(option or environment_variable(HOME_VARIABLE)) or existing_home(None).exists()


def _home_target(home: Path | None, token_file: Path | None, ca: Path | None) -> CallTarget:
    config = load_config(home)
    url = config.settings.http.url()
    if url is None:
        raise CommandFailed(ErrorCode.USAGE, "The gateway's URL is unknown.", "Set [http] public_url.", ExitCode.USAGE)
    return CallTarget(url, _existing_token_file(token_file or _default_token_file(config.home)), ca)


def _default_token_file(home: Path) -> Path:
    """Prefer the default agent, because a retry must come from the same agent as the first call."""
    file = home / "tokens" / "writer"
    if file.exists():
        return file

    from server.configuration.up_limits import last_start_agent  # most calls do without its imports

    return file.parent / (last_start_agent(home) or file.name)


def _existing_token_file(file: Path) -> Path:
    if not file.exists():
        fix = "Start `remit up`, or pass --token-file with a token from `remit token issue`."
        raise CommandFailed(ErrorCode.USAGE, f"The token file {file} does not exist.", fix, ExitCode.USAGE)
    return file


def _joined_target(sign_ins: dict[Path, str], ca: Path | None) -> CallTarget:
    from server.endpoints.connect.joined import JoinedSignIn, open_sign_in

    servers = sorted(set(sign_ins.values()))
    if not servers:
        fix = "Run `remit join`, or pass --url and --token-file."
        raise CommandFailed(ErrorCode.USAGE, "This computer is not signed in to the server.", fix, ExitCode.USAGE)
    if len(servers) > 1:
        fix = f"Choose one with --url: {', '.join(servers)}."
        raise CommandFailed(ErrorCode.USAGE, "This computer has joined several servers.", fix, ExitCode.USAGE)
    # Each client is an agent of its own. The choice must be stable, because a retry needs the same agent.
    file = min(sign_ins)
    url = servers[0]
    saved = JoinedSignIn(file, url, DIRECT).saved()
    if ca is None and saved and saved.options.get("ca"):
        ca = Path(saved.options["ca"])
    sign_in, proxy = open_sign_in(file, url, ca, None)
    if not url.startswith("https:"):
        proxy = None  # the gateway is on this machine, and a proxy could read the token
    return CallTarget(url, file, ca, proxy, sign_in)
