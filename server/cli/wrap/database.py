"""`remit wrap NAME --database URL`: connects a database, and tells `remit unwrap` how to clean up."""

import asyncio
import getpass
import re
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, redirect_stdout, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.database.settings import Settings
from adapters.database.setup import preparation
from adapters.database.setup.plan import Plan, Request, Setup, SetupError
from adapters.database.setup.replica import verify_replica, with_protected_replica, with_replica
from adapters.database.setup.url import parse_target
from execution.intents.model import Secret, Unavailable
from server.cli.options import with_home
from server.cli.output import Output, text_block, text_line
from server.cli.questions import confirm
from server.cli.wrap.connector import save_connector, saved_settings
from server.cli.wrap.database_question import confirmed_plan, without_passwords
from server.cli.wrap.login import print_next_step
from server.cli.wrap.overview import say
from server.configuration.loader import Config, ConfigError, environment_variable, load_config
from server.exits import CommandFailed, ExitCode
from server.intents.places import validated_places
from server.machine import SystemClock, UlidGenerator, new_secret
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.confinement.changes import update_launcher
from server.setup.wrapping.source import required_variable

CONNECTOR: Final = "database"
_PASSWORDS: Final = ("reader_password", "writer_password", "granter_password")
_SAVED_KEYS: Final = (
    *("url", "path", "reader", "writer", "login_suffix", "marker_schema", "search_path"),
    *("leave_out", "include", "only", "mask", "mask_credentials", "mask_identifiers", "settings_tables"),
    "limit_functions",
    *("all_rows", "policy_settings", "confirmed_publications", "time_zone", "date_order"),
    *("reasons", "schema_outline", "read_only", "read_url"),
    *("follow_migrations", "followed_schemas", "table_ids", "leave_out_patterns"),
)
_SUFFIX_CHARS: Final = 6
_NOT_RUN: Final = "Nothing was run. Have an administrator run the SQL, then check it with `remit doctor`."


@dataclass(frozen=True, kw_only=True)
class DatabaseOptions:
    """The command line's options for a database."""

    target: str | None = field(repr=False)
    leave_out: Sequence[str]
    include: Sequence[str]
    reader: str | None
    writer: str | None
    print_sql: bool
    mask: Sequence[str] = ()
    only: Sequence[str] = ()
    all_rows: bool | None = None
    policy_settings: Sequence[str] = ()
    subscribers_have: str | None = None
    read_only: bool = False
    read_url: str | None = field(default=None, repr=False)
    no_read_url: bool = False
    all_tables: bool = False
    follow_migrations: bool | None = None
    maintenance: bool = False
    maintainer: str | None = None

    @property
    def changes_only_maintenance(self) -> bool:
        """Whether the database's own settings are to stay as they are, and with them its rules and approvals."""
        given = {name for name, value in vars(self).items() if value} - {"target", "print_sql", "maintainer"}
        return given == {"maintenance"} and self.all_rows is None and self.follow_migrations is None

    @property
    def changes_only_replica(self) -> bool:
        """Whether nothing but the replica is to change, which needs no owner."""
        given = {name for name, value in vars(self).items() if value}
        return given in ({"read_url"}, {"no_read_url"}) and self.all_rows is None and self.follow_migrations is None


def wrap_database(name: str, options: DatabaseOptions, *, home: Path | None, output: Output, yes: bool) -> None:
    """Prepare the database and save its settings. A first run that fails leaves nothing in the database."""
    saved = _saved(name, home)
    if options.read_url is not None and options.no_read_url:
        raise usage_error("--read-url and --no-read-url contradict each other.", "Remove one of them.")
    if saved and options.changes_only_replica:
        _change_replica(name, saved, options, home, output)
        return
    if options.target is None and not (saved and saved.path):
        url = shlex.quote(saved.url.replace("://", "://OWNER@", 1)) if saved else "URL"
        fix = with_home(f"Run `remit wrap {name} --database {url}`.", home)
        raise usage_error("This needs the login of the database's owner, which Remit does not keep.", fix)
    if options.all_tables and options.only:
        raise usage_error("--only and --all-tables contradict each other.", "Remove one of them.")
    if saved and options.all_tables:
        saved = saved.model_copy(update={"only": ()})
    is_read_only = _is_read_only(name, options, saved)
    with _explaining_failure():
        target = parse_target(saved.path if saved and options.target is None else options.target or "")
        request = Request(
            saved=saved,
            marker_schema=_marker_schema(name, saved, options.subscribers_have),
            new_password=new_secret,
            ask_password=_ask_password,
            variable=environment_variable,
            trusts=lambda question: yes or not _is_terminal() or confirm(question, default=True),
            leave_out=options.leave_out,
            include=options.include,
            mask=options.mask,
            only=options.only,
            logins=_existing_logins(options, is_read_only=is_read_only),
            is_read_only=is_read_only,
            is_for_administrator=options.print_sql,
            all_rows=options.all_rows,
            policy_settings=options.policy_settings,
            are_subscribers_ready=options.subscribers_have is not None,
            follow_migrations=options.follow_migrations,
            now_ms=SystemClock().now_ms(),
        )
        if options.maintenance:
            _require_maintainable(target.kind, request)
        if saved and options.changes_only_maintenance:
            _turn_on_maintenance(name, target.text, request, options, home, output, yes=yes)
            return
        if options.maintenance and options.print_sql:
            fix = "Run this without them. When the administrator has run that SQL, add them."
            raise usage_error("With --print-sql, --maintenance and --maintainer need a run of their own.", fix)
        with preparation.planned(target, request) as first_plan:
            plan = _with_replica(first_plan, saved, options)
            plan, request = _with_subscribers_ready(plan, request, may_ask=not (yes or options.print_sql))
            if options.print_sql:
                _print_sql(name, plan, saved, home, output)
            else:
                plan = confirmed_plan(plan, request, yes=yes, shows_sql=output.as_json)
                _run(name, plan, saved, home, output, yes=yes)
        if options.maintenance:
            # A command prints one JSON result.
            with redirect_stdout(sys.stderr) if output.as_json else nullcontext():
                request = replace(request, saved=_saved(name, home))
                _turn_on_maintenance(name, target.text, request, options, home, Output(as_json=False), yes=yes)


def _require_maintainable(kind: str, request: Request) -> None:
    if kind != "postgresql" or request.is_read_only:
        problem = "Maintenance needs a PostgreSQL database that is not wrapped as read-only."
        raise usage_error(problem, "Remove --maintenance and --maintainer.")


def _turn_on_maintenance(
    name: str, target: str, request: Request, options: DatabaseOptions, home: Path | None, output: Output, *, yes: bool
) -> None:
    from server.cli.wrap.maintenance import add_maintenance

    added = add_maintenance(name, target, request, options.maintainer, home=home, yes=yes)
    update_launcher(load_config(home))
    if options.print_sql and not output.as_json:
        say("\n".join([*added.notes, with_home(_NOT_RUN, home)]))
        print(Setup.of("postgresql")().script(added.statements))
        return
    result = {"systems": added.systems, "sql": added.statements, "notes": added.notes}
    output.show(result, text_line(f"\nTurned on maintenance for {name}.", "bold green"), text_block(added.notes[-1]))
    if not output.as_json:
        print_next_step(home)


@contextmanager
def _explaining_failure() -> Iterator[None]:
    try:
        yield
    except SetupError as error:
        exit_code = ExitCode.USAGE if error.code in (ErrorCode.USAGE, ErrorCode.INVALID_URL) else ExitCode.FAILED
        raise CommandFailed(error.code, error.message, error.fix, exit_code) from None


def removal_sql(config: Config, name: str) -> list[str]:
    """Return the lines that tell the operator how to remove what setup created in the database."""
    lines = []
    with suppress(ConfigError):  # broken settings must not keep the operator from unwrapping
        for place in validated_places(config, name, Settings).values():
            if removal := Setup.of(place.settings.kind)().removal_statements(place.settings):
                lines.append(f"To remove Remit from the {place.settings.describe()}, run this as its owner:")
            lines += [f"  {statement};" for statement in removal]
    return lines


def _change_replica(name: str, saved: Settings, options: DatabaseOptions, home: Path | None, output: Output) -> None:
    with _explaining_failure():
        settings, notes = _choose_replica(saved, saved, options)
    changed = {"read_url": settings.read_url or None}
    save_connector(name, CONNECTOR, changed, {}, home=home, output=output, yes=True, notes=notes)


def _with_replica(plan: Plan, saved: Settings | None, options: DatabaseOptions) -> Plan:
    settings, notes = _choose_replica(plan.settings, saved, options)
    return replace(
        plan,
        settings=settings,
        notes=[*plan.notes, *notes],
        revised=lambda request: _with_replica(plan.revised(request), saved, options),
    )


def _choose_replica(settings: Settings, saved: Settings | None, options: DatabaseOptions) -> tuple[Settings, list[str]]:
    """Return the settings and notes. Only a first run can be taken back, so a later one checks the replica first."""
    if options.no_read_url:
        return settings.model_copy(update={"read_url": ""}), ["Agents' queries go to the primary."]
    warnings = []
    if options.read_url is not None:
        settings = with_protected_replica(with_replica(settings, options.read_url))
        if saved:
            warnings = asyncio.run(verify_replica(_before_setup(settings, saved), has_new_logins=False))
    if not settings.read_url:
        return settings, []
    note = f"Agents' queries go to the replica, the {settings.for_replica().describe()}, as {settings.reader}."
    return settings, [f"{note} Previews and writes use the primary.", *warnings]


def _before_setup(planned: Settings, saved: Settings) -> Settings:
    """Return the new addresses with the logins and rights that exist now."""
    return saved.model_copy(update={"url": planned.url, "read_url": planned.read_url})


def _is_read_only(name: str, options: DatabaseOptions, saved: Settings | None) -> bool:
    """A name keeps its kind, because commands and undos need the writer that it had."""
    if saved and options.read_only and not saved.read_only:
        fix = "Unwrap it first, or choose another name. To limit one person, use `remit people set NAME --read-only`."
        raise usage_error(f'"{name}" is already wrapped with a writer.', fix)
    if not (options.read_only or (saved and saved.read_only)):
        return False
    creating = {
        "--writer": options.writer,
        "--mask": options.mask,
        "--all-rows": options.all_rows,
        "--subscribers-have": options.subscribers_have,
    }
    if option := next((option for option, value in creating.items() if value), None):
        fix = "Use --leave-out instead." if option == "--mask" else "Remove it."
        raise usage_error(f"A read-only database gets no writer and no objects, so {option} does not apply.", fix)
    return True


def _marker_schema(name: str, saved: Settings | None, on_subscribers: str | None) -> str:
    """Return a new name for the marker's schema, or the one that an earlier attempt printed for subscribers."""
    if on_subscribers is None:
        return f"remit_{name}_{UlidGenerator().new('id')[-_SUFFIX_CHARS:].lower()}"
    expected = re.escape(saved.marker_schema) if saved else f"remit_{name}_[a-z0-9]{{{_SUFFIX_CHARS}}}"
    if not re.fullmatch(expected, on_subscribers):
        problem = f'"{on_subscribers}" is not the schema of the marker table of "{name}".'
        raise usage_error(problem, "Run this without --subscribers-have to get the SQL for the subscribers.")
    return on_subscribers


def _with_subscribers_ready(plan: Plan, request: Request, *, may_ask: bool) -> tuple[Plan, Request]:
    """Create no marker table that would stop logical replication. --yes cannot know that subscribers are ready."""
    warning = plan.replication_warning
    if not warning:
        return plan, request
    if may_ask:
        say(warning)
        if confirm("Do all subscribers have that table now?", default=False):
            request = replace(request, are_subscribers_ready=True)
            return plan.revised(request), request
    if plan.creates_marker:
        raise SetupError("marker_published", warning, f"Nothing was changed. {plan.replication_fix}")
    return replace(plan, notes=[*plan.notes, f"{warning} {plan.replication_fix}"]), request


def _run(name: str, plan: Plan, saved: Settings | None, home: Path | None, output: Output, *, yes: bool) -> None:
    try:
        plan.run()
        if saved is None and plan.settings.read_url:
            say("Checking that the replica has copied this.")
            warnings = asyncio.run(verify_replica(plan.settings, has_new_logins=True))
            for warning in warnings:
                say(warning)
            plan = replace(plan, notes=[*plan.notes, *warnings])
        _save(name, plan, saved, home, output, yes=yes, statements=without_passwords(plan.statements))
    except BaseException:
        if saved is None and not saved_settings(name, CONNECTOR, home):
            plan.take_back()
        raise


def _print_sql(name: str, plan: Plan, saved: Settings | None, home: Path | None, output: Output) -> None:
    """The settings are saved now, because a later run would generate other passwords."""
    advice = with_home(_NOT_RUN, home)
    with nullcontext() if output.as_json else redirect_stdout(sys.stderr):
        _save(name, plan, saved, home, output, yes=True, statements=plan.statements, notes=[*plan.notes, advice])
    if not output.as_json:
        print(Setup.of(plan.settings.kind)().script(plan.statements))


def _save(
    name: str,
    plan: Plan,
    saved: Settings | None,
    home: Path | None,
    output: Output,
    *,
    yes: bool,
    statements: Sequence[str],
    notes: Sequence[str] = (),
) -> None:
    settings = plan.settings
    values = settings.model_dump(mode="json", include=set(_SAVED_KEYS), exclude_defaults=True)
    changed = {
        key: getattr(settings, key) for key in _PASSWORDS if getattr(settings, key) is not getattr(saved, key, None)
    }
    save_connector(
        name,
        CONNECTOR,
        {key: values.get(key) for key in _SAVED_KEYS},
        {key: secret and secret.get() for key, secret in changed.items()},
        home=home,
        output=output,
        yes=yes,
        notes=notes,
        details={"sql": list(statements), "leave_out": list(settings.leave_out), "notes": list(notes or plan.notes)},
    )


def _saved(name: str, home: Path | None) -> Settings | None:
    """Return the settings of an earlier run, without the passwords that can no longer be read."""
    if not saved_settings(name, CONNECTOR, home):
        return None
    config = load_config(home)
    if config.settings.intent[name].tables():
        raise usage_error(f"[intent.{name}] has places of its own.", "Wrap each database under its own name.")
    settings: Settings = validated_places(config, name, Settings)["default"].settings
    return settings.model_copy(update={key: None for key in _PASSWORDS if not _is_readable(getattr(settings, key))})


def _is_readable(secret: Secret | None) -> bool:
    try:
        return bool(secret and secret.get())
    except ConfigError:
        return False
    except Unavailable as error:  # a new password in a file would silently replace the operator's script
        raise CommandFailed(ErrorCode.SECRET_UNREADABLE, error.cause, error.fix) from None


def _existing_logins(options: DatabaseOptions, *, is_read_only: bool) -> list[tuple[str, str | None]]:
    given = [each.partition("=") for each in (options.reader, options.writer) if each]
    if len(given) == 1 and not is_read_only:
        raise usage_error("--reader and --writer go together.", "Name both logins, or neither.")
    return [(login, required_variable(variable) if variable else _ask_password(login)) for login, _, variable in given]


def _is_terminal() -> bool:
    return bool(sys.stdin and sys.stdin.isatty())


def _ask_password(login: str) -> str | None:
    if not _is_terminal():
        return None
    with suppress(EOFError):
        return getpass.getpass(f"Password of {login}: ") or None
    return None
