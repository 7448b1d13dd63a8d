"""The dialogue of `remit init --wordpress`: finds the site, asks for an account and tests it."""

import asyncio
import re
import sys
from contextlib import aclosing
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

import typer

from _remit import files
from _remit.error_codes import ErrorCode
from adapters.http.network import NetworkSettings, Proxy, tls_context
from adapters.wordpress import WordPressSite
from adapters.wordpress.detection import DetectedSite, SiteNotFound, detect_site, locate_rest_api, site_url
from adapters.wordpress.diagnostics import LOGIN_ADVICE
from execution.core.quiescence import Bounds
from execution.ports import Severity, Symptom
from execution.text.phrases import UrlSetting, parts_of
from execution.views.causes import explain_transport_error
from server.cli.output import Output, on_terminal
from server.configuration.loader import SECRET_BYTES_MAX, Config
from server.exits import CommandFailed, ExitCode
from server.setup.installing.init_home import WordPressAccount

TRIES_MAX: Final = 3
_APPLICATION_PASSWORD: Final = re.compile(r"[A-Za-z0-9]{24}")
_UNREACHABLE: Final = "The connection failed. Check the URL. If this network requires a proxy, add {new_proxy}."
_NOT_FOUND: Final = {
    "connect_failed": _UNREACHABLE,
    "connect_timeout": _UNREACHABLE,
    "certificate_invalid": "The site's TLS certificate is not trusted. For a private authority, add {new_ca}.",
    "http_404": "Check that this is the URL of a WordPress site, and that no plugin disables its REST API.",
    "http_401": "The web server requires a login of its own. Exempt the REST API from that password protection.",
    **dict.fromkeys(("proxy_unreachable", "proxy_refused", "proxy_login_refused"), "Check {proxy} and its login."),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class _Inputs:
    """What a command's messages call the site's URL and the network settings."""

    given_url: str
    url: str
    proxy: str
    new_proxy: str
    new_ca: str


_OPTIONS: Final = _Inputs(
    given_url="--wordpress", url="--wordpress", proxy="--proxy", new_proxy="--proxy URL", new_ca="--ca FILE"
)
_SETTINGS: Final = _Inputs(
    given_url="The new URL",
    url="the URL",
    proxy="the proxy",
    new_proxy="it to [network] in remit.toml",
    new_ca="ca_file to [network] in remit.toml",
)


def network_from_options(proxy: str | None, ca: Path | None) -> NetworkSettings:
    """Validate --proxy and --ca. Raises CommandFailed."""
    ca_file = str(ca.expanduser().absolute()) if ca else None
    try:
        tls_context(also=ca_file)
        return NetworkSettings(proxy=Proxy.parse(proxy) if proxy else None, ca_file=ca_file)
    except OSError:
        raise CommandFailed(
            ErrorCode.USAGE, f"Cannot load certificates from {ca}.", "Use a PEM file.", ExitCode.USAGE
        ) from None
    except ValueError:
        raise CommandFailed(
            ErrorCode.USAGE, "The proxy URL is invalid.", "Use --proxy http://HOST:PORT.", ExitCode.USAGE
        ) from None


def can_ask(output: Output) -> bool:
    """Whether a person is there to answer questions."""
    return not output.as_json and on_terminal()


def tested_account(
    pasted: str, name: str, user: str | None, password_file: Path | None, network: NetworkSettings, output: Output
) -> WordPressAccount:
    """Return an account that can publish on the site. Raises CommandFailed."""
    if not (user and password_file) and not can_ask(output):
        fix = "Add --user NAME and --password-file FILE, or --password-file - to read the password from stdin."
        raise CommandFailed(
            ErrorCode.USAGE, "The WordPress account is missing, and there is no terminal to ask.", fix, ExitCode.USAGE
        )
    url = locate_site(pasted, network)
    create = f"Create an application password at {url}/wp-admin/authorize-application.php?app_name=Remit"
    if password_file is None:
        output.note(f"Found WordPress at {url}. Remit needs an account that can publish, ideally an Editor.")
        output.note(create)
    for tries_left in reversed(range(1 if password_file else TRIES_MAX)):
        login = (user or typer.prompt("WordPress user name")).strip()
        password = _read_password(password_file)
        found = asyncio.run(_probe_site(url, login, password, network))
        problem = next(
            (each for each in found if each.severity is Severity.PROBLEM and each.code != ErrorCode.CANNOT_SEE_OTHERS),
            None,
        )
        if problem is None:
            break
        if not tries_left:
            raise _setup_failure(problem, login, password, create)
        output.fail(_setup_failure(problem, login, password, create))
    obstacles = (each for each in found if each.severity in (Severity.WARNING, Severity.NOTE))
    notes = tuple(f"{each.severity.capitalize()}: {each.detail}. {each.fix}".rstrip() for each in obstacles)
    for note in notes:
        output.note(note)
    if is_author := any(each.code == ErrorCode.CANNOT_SEE_OTHERS for each in found):
        output.note(f'Warning: "{login}" can work only on its own posts. Pages and other posts need the Editor role.')
    site = asyncio.run(detect_site(url, login, password, network))
    return WordPressAccount(
        name=name, site=site, user=login, password=password, network=network, own_posts_only=is_author, notes=notes
    )


def tested_saved_account(config: Config, name: str) -> WordPressAccount:
    """Test a configured site's account, and read the site's settings again. Raises CommandFailed."""
    site = config.settings.site[name]
    return WordPressAccount(
        name=name,
        site=_tested_site(config, name, site.url.rstrip("/")),
        user=site.user,
        password=config.site_password(name).value,
        network=config.network(),
        own_posts_only=site.own_posts_only,
    )


def tested_new_url(config: Config, name: str, pasted: str) -> DetectedSite:
    """Return the site at this URL, if a configured site's account can publish there. Raises CommandFailed."""
    url = _locate_site(pasted, config.network(), _SETTINGS)
    detected = _tested_site(config, name, url)
    if config.settings.site[name].key_strategy == "plugin" and not detected.plugin:
        fix = "Nothing was changed. Install and activate the plugin there, as on the former site."
        raise CommandFailed("site_differs", f"{url} does not have Remit's plugin.", fix)
    return detected


def _tested_site(config: Config, name: str, url: str) -> DetectedSite:
    site = config.settings.site[name]
    network = config.network()
    password = config.site_password(name).value
    for symptom in asyncio.run(_probe_site(url, site.user, password, network)):
        if symptom.severity is Severity.PROBLEM and not (
            symptom.code == ErrorCode.CANNOT_SEE_OTHERS and site.own_posts_only
        ):
            problem = f'Remit cannot publish at {url} as "{site.user}": {symptom.detail}.'
            raise CommandFailed(symptom.code, problem, f"Nothing was changed. {symptom.fix}")
    return asyncio.run(detect_site(url, site.user, password, network))


def with_drafts_choice(account: WordPressAccount, given: bool | None, *, ask: bool) -> WordPressAccount:
    """Record whether agents may see hidden posts. Without an option or a dialogue, they may not."""
    if given is None and ask:
        try:
            given = typer.confirm("May the agent see drafts and scheduled, private or protected posts?", default=False)
        except typer.Abort as stopped:
            if not isinstance(stopped.__context__, EOFError):  # a script that has no answer keeps the default
                raise
    return replace(account, read_drafts=bool(given))


def locate_site(pasted: str, network: NetworkSettings) -> str:
    return _locate_site(pasted, network, _OPTIONS)


def _locate_site(pasted: str, network: NetworkSettings, inputs: _Inputs) -> str:
    try:
        return asyncio.run(locate_rest_api(site_url(pasted), network))
    except ValueError:
        fix = "Use the site's address without a user name or password, for example https://blog.example.org."
        raise CommandFailed(ErrorCode.USAGE, f"{inputs.given_url} is not a valid URL.", fix, ExitCode.USAGE) from None
    except SiteNotFound as error:
        if error.code == ErrorCode.OTHER_HOST:
            fix = f"If that is your site, run this command again with {inputs.url} {error.url}"
            raise CommandFailed(error.code, f"The site redirects to another host, {error.url}.", fix) from None
        if error.code in _NOT_FOUND:
            fix = _NOT_FOUND[error.code].format_map(asdict(inputs))
        else:
            fix = _naming_url(explain_transport_error(error.code), inputs)
        if error.url.startswith("https:") and "http://" in pasted.lower():
            fix += " Remit requires HTTPS, because every request contains the password."
        raise CommandFailed(
            error.code, f"No WordPress REST API responded at {error.url} ({error.code}).", fix
        ) from None


def _naming_url(advice: str, inputs: _Inputs) -> str:
    """The URL that failed is not in remit.toml yet."""
    return "".join(inputs.url if isinstance(part, UrlSetting) else part for part in parts_of(advice))


def _read_password(file: Path | None) -> str:
    """Read the password, without the spaces, quotes and invisible characters that copying adds."""
    if file is None:
        text = str(typer.prompt("Application password (hidden)", hide_input=True))
    elif str(file) == "-":
        text = files.decode(files.read_stream(sys.stdin.buffer, "stdin", bytes_max=SECRET_BYTES_MAX), "stdin")
    else:
        text = files.read_text(file.expanduser(), bytes_max=SECRET_BYTES_MAX)
    bare = re.sub(r"\x1b\[20[01]~|[^A-Za-z0-9]", "", text)  # WordPress ignores these characters too
    return bare if _APPLICATION_PASSWORD.fullmatch(bare) else files.single_value(text, file or "The password")


async def _probe_site(url: str, user: str, password: str, network: NetworkSettings) -> tuple[Symptom, ...]:
    async with aclosing(WordPressSite(url, user, password, Bounds(), network=network)) as site:
        found = await site.probe()
    if [each.code for each in found] != [ErrorCode.CANNOT_SEE_OTHERS]:
        return found
    # The host is tested only once the account is accepted.
    async with aclosing(WordPressSite(url, user, password, Bounds(), own_posts_only=True, network=network)) as site:
        return (*found, *await site.probe())


def _setup_failure(problem: Symptom, user: str, password: str, create: str) -> CommandFailed:
    """Reword a finding of `remit doctor`, whose advice refers to a remit.toml that does not exist yet."""
    if problem.code != ErrorCode.NOT_AUTHORISED:
        cause = "" if problem.code.startswith("cannot_") else f": {problem.detail}"
        fix = _naming_url(problem.fix, _OPTIONS)
        return CommandFailed(problem.code, f'Remit cannot publish as "{user}"{cause}.', fix)
    first, *further = parts_of(problem.fix)
    if first is not LOGIN_ADVICE:
        fix = problem.fix
    elif _APPLICATION_PASSWORD.fullmatch(password):
        fix = "".join(["Check the user name and the application password.", *further])
    else:
        fix = f"An application password has 24 letters and digits; your login password does not work. {create}"
    return CommandFailed(problem.code, f'Cannot log in as "{user}": {problem.detail}.', fix, ExitCode.AUTH)
