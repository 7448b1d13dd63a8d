"""The optional settings of `remit init --wordpress`, from its options or from a dialogue."""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import typer
from pydantic import ValidationError

from _remit import files
from _remit.error_codes import ErrorCode
from server.cli.output import Output
from server.cli.setup.site_upkeep import upkeep_changes
from server.configuration.loader import SECRET_BYTES_MAX
from server.configuration.settings import RequirementsSection, Settings, SiteSection
from server.exits import CommandFailed, ExitCode
from server.setup.installing.init_home import WordPressAccount
from server.setup.installing.site_changes import TableChange

_REPOSITORY: Final = re.compile(r"(?:https://github\.com/)?([A-Za-z0-9][\w-]*)/([\w.-]+?)(?:\.git)?/?", re.ASCII)
_ZONE: Final = re.compile(r"[0-9a-f]{32}")
_GITHUB_LIMIT: Final = {
    "max_run_s": 10,
    "max_run_source": "GitHub's documentation: Troubleshooting the REST API, Timeouts",
}
_UPKEEP_QUESTION: Final = (
    "May the agent read comments, and propose changes to comments, categories, tags and redirects?"
)
_TOKEN_PROMPTS: Final = {
    "github": "GitHub token with read and write access to Contents (hidden)",
    "cloudflare": "Cloudflare token with the Cache Purge permission (hidden)",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class SiteOptions:
    """What to add. An empty value leaves the setting as it is."""

    upkeep: bool = False
    github: str | None = None
    github_token_file: Path | None = None
    cloudflare: str | None = None
    cloudflare_token_file: Path | None = None
    monitor: bool = False
    record: bool = False
    require: Sequence[str] = ()
    image_hosts: Sequence[str] = ()
    post_types: Sequence[str] = ()
    custom_fields: Sequence[str] = ()


def with_answers(options: SiteOptions, *, local_journal: bool, offers_upkeep: bool) -> SiteOptions:
    """Offer upkeep and the further steps of a publication, unless options have already chosen some."""
    if options != SiteOptions():
        return options
    options = replace(options, upkeep=offers_upkeep and _agrees(_UPKEEP_QUESTION))
    if not _agrees("Set up GitHub, Cloudflare, monitoring or picture hosts now?"):
        return options
    github = _ask("GitHub repository that archives each article, as OWNER/NAME", _REPOSITORY)
    cloudflare = _ask("ID of the Cloudflare zone whose cache to purge", _ZONE)
    monitor = local_journal and typer.confirm("Check every 15 minutes that published pages are up?", default=True)
    hosts = _ask("Hosts from which Remit may download pictures").replace(",", " ").split()
    return replace(options, github=github, cloudflare=cloudflare, monitor=monitor, image_hosts=hosts)


def _agrees(question: str) -> bool:
    try:
        return typer.confirm(question, default=False)
    except typer.Abort as stopped:
        if not isinstance(stopped.__context__, EOFError):  # a script that has no answer keeps the default
            raise
        return False


def _ask(question: str, shape: re.Pattern[str] | None = None) -> str:
    while True:
        answer = str(typer.prompt(f"{question} (Enter to skip)", default="", show_default=False)).strip()
        if not answer or shape is None or shape.fullmatch(answer):
            return answer
        Output(as_json=False).note("That value does not have the expected form.")


def table_changes(
    options: SiteOptions, account: WordPressAccount, current: Settings | None, *, local_journal: bool, can_ask: bool
) -> list[TableChange]:
    """Validate the options, and return what they change in remit.toml. Raises CommandFailed."""
    changes = [*_site_changes(options, account), *_database_changes(options, current, local_journal)]
    if options.upkeep:
        changes += upkeep_changes(account, current)
    if options.github or options.github_token_file:
        changes.append(_github_change(options, current, can_ask))
    if options.cloudflare or options.cloudflare_token_file:
        changes.append(_cloudflare_change(options, account, can_ask))
    return [change for change in changes if change.values]


def _site_changes(options: SiteOptions, account: WordPressAccount) -> Iterator[TableChange]:
    types = account.site.post_types
    _require_known("--require", options.require, list(RequirementsSection.model_fields))
    _require_known("--post-type", options.post_types, list(types))
    if forbidden := [name for name in options.post_types if name in account.site.forbidden_types]:
        fix = "Give it a role that may, such as Shop Manager for WooCommerce's products, and run this command again."
        raise _usage(f'The account "{account.user}" may not edit the post type "{forbidden[0]}".', fix)
    given = {"image_hosts": options.image_hosts, "custom_fields": options.custom_fields}
    lists = {key: list(values) for key, values in given.items() if values}
    try:
        SiteSection.model_validate_json(json.dumps({"url": account.site.url, "user": account.user, **lists}))
    except ValidationError as error:
        first = error.errors()[0]
        reason = first["msg"].removeprefix("Value error, ")
        raise _usage(f"A value for {first['loc'][0]} is invalid: {reason}.", "Nothing was changed.") from None
    site = ("site", account.name)
    yield TableChange(site, lists)
    yield TableChange((*site, "require"), dict.fromkeys(options.require, True))
    yield TableChange((*site, "post_types"), {name: types[name] for name in options.post_types})


def _require_known(option: str, given: Sequence[str], known: list[str]) -> None:
    if unknown := [name for name in given if name not in known]:
        fix = f"Choose from: {', '.join(known)}." if known else "The site's REST API has none."
        raise _usage(f'{option} "{unknown[0]}" is unknown.', fix)


def _database_changes(options: SiteOptions, current: Settings | None, local_journal: bool) -> Iterator[TableChange]:
    for table, wanted in (("monitoring", options.monitor), ("publications", options.record)):
        if not wanted or getattr(current, table, None):
            continue
        if not local_journal:
            problem = "With a PostgreSQL journal, workers on other hosts could not reach a SQLite file in this home."
            raise _usage(problem, f"Add [{table}] to remit.toml, with a url_file that names a shared database.")
        yield TableChange((table,), {"url": f"sqlite:///{{home}}/{table}.db"})


def _github_change(options: SiteOptions, current: Settings | None, can_ask: bool) -> TableChange:
    found = _REPOSITORY.fullmatch(options.github or "")
    if found is None:
        raise _usage("--github does not name a repository.", "Use --github OWNER/NAME.")
    if current and current.github and current.sandbox.start:
        raise _usage("This home archives to the sandbox's fake GitHub.", "Create another home with --home DIR.")
    limit = {} if current and current.github else _GITHUB_LIMIT
    token = _read_token("github", options.github_token_file, can_ask)
    return TableChange(("github",), {"owner": found[1], "repo": found[2], **limit}, {"token": token})


def _cloudflare_change(options: SiteOptions, account: WordPressAccount, can_ask: bool) -> TableChange:
    if not _ZONE.fullmatch(options.cloudflare or ""):
        fix = "Copy its 32 characters from the domain's Overview page in Cloudflare."
        raise _usage("--cloudflare does not give a zone ID.", fix)
    values = {"zone": options.cloudflare, "purge": ["{url}", f"{account.site.home}/"]}
    token = _read_token("cloudflare", options.cloudflare_token_file, can_ask)
    return TableChange(("site", account.name, "cloudflare"), values, {"token": token})


def _read_token(system: str, file: Path | None, can_ask: bool) -> str:
    if file is not None:
        return files.single_value(files.read_text(file.expanduser(), bytes_max=SECRET_BYTES_MAX), file)
    if not can_ask:
        raise _usage(f"--{system} needs a token, and there is no terminal to ask.", f"Add --{system}-token-file FILE.")
    return files.single_value(typer.prompt(_TOKEN_PROMPTS[system], hide_input=True), "The token")


def _usage(problem: str, fix: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)
