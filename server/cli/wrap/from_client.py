"""`remit wrap --from`: wraps the servers of an MCP client, and replaces their entries with Remit's."""

import logging
import os
import shlex
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from _remit.error_codes import ErrorCode
from execution.text.invisible_chars import escape_invisible
from server.cli.access.decisions import AGENT_DEFAULT
from server.cli.confine import ask_about_shell, check_confine_option, is_connected, update_confinement
from server.cli.errors import as_failure, expected_errors
from server.cli.options import with_home
from server.cli.output import Output, pluralize, render_table, text_block
from server.cli.wrap.allow import offer_allowance
from server.cli.wrap.draft import ServerDraft, existing_config
from server.cli.wrap.login import offer_start_at_login
from server.cli.wrap.overview import ServerRow, ability_counts, grouped_notes
from server.cli.wrap.pairs import preview_summary
from server.cli.wrap.preview_questions import ask_about_pairs_of_each, ask_about_unmarked_reads, can_ask
from server.cli.wrap.question import confirm_servers
from server.configuration.loader import CONFIG_NAME, Config, existing_home, load_config, own_command
from server.exits import CommandFailed, ExitCode
from server.setup.authoring.workspace import usage_error
from server.setup.clients.config import ConnectionMode, client_configuration
from server.setup.clients.edits import AddedSetting
from server.setup.clients.files import collect_own_backups, config_file_of
from server.setup.clients.moved_entries import Connection, wrapped_connections, wrapped_systems
from server.setup.clients.profiles import CLIENTS, SERVER, GatewayConnection, McpHost
from server.setup.clients.servers import ClientEntry, ClientFile, files_with_secrets, project_files
from server.setup.wrapping import move_in
from server.setup.wrapping.client_entry import ClientServer, resolve_entry
from server.setup.wrapping.client_roots import shared_root_notes
from server.setup.wrapping.client_settings.model import MODES, Limit, Restrictions, Tool
from server.setup.wrapping.client_settings.search import restrictions_of
from server.setup.wrapping.client_source import secrets_of, server_name, source_from_client
from server.setup.wrapping.directory import contains_home
from server.setup.wrapping.pairing.notes import promised_in_result
from server.setup.wrapping.source import RoutineNote, ToolSource

DraftServer = Callable[[str, ToolSource, Mapping[str, Limit]], ServerDraft]
"""Suggests the modes of a server's tools, within the limits for them."""


@dataclass
class _Result:
    """What became of one entry. `status` is moved, failed or skipped, or `waiting` until the entry's turn.

    draft: the server to save, unless it was wrapped already.
    losses: what Remit cannot carry over, and the operator has not given up.
    wider_reach: says where agents get the server that they did not before, until an option or an answer accepts it.
    """

    entry: ClientEntry
    status: str
    reason: str = ""
    server: str | None = None
    tools: Sequence[Mapping[str, Any]] = ()
    notes: list[str] = field(default_factory=list)
    secrets: set[str] = field(default_factory=set, repr=False)
    settings: list[AddedSetting] = field(default_factory=list)
    draft: ServerDraft | None = None
    connection: Connection | None = field(default=None, repr=False)
    losses: Sequence[str] = ()
    given_up: Sequence[str] = ()
    wider_reach: str = ""
    is_shown: bool = False
    previews: Mapping[str, int] | None = None

    @property
    def needs_answer(self) -> bool:
        return bool(
            self.losses or self.wider_reach or (self.draft and (self.draft.undecided or self.draft.source.instructions))
        )

    def overview_row(self) -> ServerRow:
        self.is_shown = True
        name = self.server or server_name(self.entry.name)
        if self.losses:
            advice = f'Remit cannot carry this over. To move the server anyway, type "move {name}".'
            return ServerRow(name, state="stays in the client", notes=[advice + _indented(self.losses)])
        if self.status == "failed":
            return ServerRow(name, state="failed, stays in the client", notes=[self.reason])
        state = f"stays in the client: {self.reason}" if self.status == "skipped" else self.reason
        return ServerRow(name, self.draft, state, notes=[self.wider_reach] if self.wider_reach else [])

    def unread_notes(self, *, with_previews: bool) -> list[str]:
        left_out = set(self.draft.shown if self.draft else ())
        if self.draft and not with_previews:
            left_out |= self.draft.preview().about_previews()
        return [note for note in self.notes if note not in left_out and not isinstance(note, RoutineNote)]

    def document(self) -> dict[str, Any]:
        shown = {"entry": self.entry.name, "status": self.status, "name": self.server, "reason": self.reason or None}
        return shown | {"tools": self.tools, "notes": self.notes, "previews": self.previews}

    def row(self) -> tuple[str, str, str]:
        modes = Counter(tool["mode"] for tool in self.tools)
        tools = ", ".join(f"{modes[mode]} {mode}" for mode in ("read", "ask", "off") if modes[mode])
        previews = self.previews["with_preview"] if self.previews else 0
        if counts := ability_counts([promised_in_result(tool) for tool in self.tools], previews):
            tools += f"; {counts}"
        result = f"wrapped as {self.server}" if self.status == "moved" else f"{self.status}, left as it was"
        return self.entry.name, result, tools or (self.reason if self.status != "failed" else "see below")


class _CannotCarryOverError(Exception):
    def __init__(self, losses: Sequence[str]) -> None:
        self.losses = losses


def wrap_from(
    origin: str,
    names: Sequence[str],
    draft: DraftServer,
    home: Path | None,
    output: Output,
    *,
    trust_folder: bool,
    yes: bool,
    allow: bool | None,
    confine: bool | None,
    all_projects: bool,
) -> ExitCode:
    """Move all servers of a client or file, or those that are named. Exits with 1 if one failed."""
    file, folder = _open_client_file(origin), existing_home(home)
    check_confine_option(file.client, confine)
    changes_settings = allow or confine is not None
    has_only_remit = all(entry.is_remit for entry in file.entries())
    is_moved = changes_settings and not names and has_only_remit and _remit_entry(file, folder)
    entries = [] if is_moved else _chosen_entries(file, names)
    _check_client(file, folder)
    mover = _Mover(
        file,
        draft,
        folder,
        output,
        are_named=bool(names),
        trust_folder=trust_folder,
        yes=yes,
        all_projects=all_projects,
    )
    results = mover.move(entries)
    moved = [each for each in results if each.server]
    notes: list[str] = []
    was_connected = bool(moved) and is_connected(load_config(folder), file.client)
    if moved:
        notes += _replace_entries(file, folder, moved)
    confinement: dict[str, Any] = {}
    about_confinement: list[str] = []
    if moved or (confine is not None and _remit_entry(file, folder)):
        config = load_config(folder)
        if not yes:
            ask_about_shell(config, file.client, confine, as_json=output.as_json)
        confinement, about_confinement = update_confinement(
            config, file.client, confine, is_installed=bool(moved), was_connected=was_connected
        )
    is_allowed = False
    if (moved or allow) and (remit := _remit_entry(file, folder)):
        is_allowed, about_prompts = offer_allowance(*remit, folder, wanted=allow, yes=yes)
        notes += [with_home(note, home) for note in about_prompts]
    notes += [with_home(note, home) for note in _other_files(file, origin)]
    unseen = [each for each in results if not each.is_shown]
    lines = [f"{each.entry.name}: {each.reason}" for each in unseen if each.status == "failed"]
    lines += _closing_lines(moved, notes, file, folder, home)
    data = {"home": folder, "client": file.client, "file": file.path, "notes": notes, "allowed_in_client": is_allowed}
    output.show(
        data | confinement | {"servers": [each.document() for each in results]},
        *([render_table(("entry", "result", "tools"), (each.row() for each in unseen))] if unseen else []),
        *map(text_block, lines),
    )
    if about_confinement and not output.as_json:  # not wrapped, so that settings can be copied
        print(escape_invisible("\n".join(about_confinement), keep="\n"))
    if moved and not output.as_json:
        _finish(file.client, home, output, yes=yes)
    has_failed = any(each.status == "failed" for each in results) or (allow and not is_allowed)
    return ExitCode.FAILED if has_failed else ExitCode.OK


def _closing_lines(
    moved: Sequence[_Result], notes: Sequence[str], file: ClientFile, folder: Path, home: Path | None
) -> Iterator[str]:
    """Yield the notes that the operator has not read, and what was moved."""
    yield from grouped_notes({each.server or "": each.unread_notes(with_previews=len(moved) == 1) for each in moved})
    yield from notes
    if previews := sum((Counter(each.previews) for each in moved), Counter[str]()):
        yield preview_summary(previews)
    if moved:
        yield f"Moved {pluralize(len(moved), 'server')} from {file.path} to the home {folder}."
        advice = "`remit wrap NAME` lists a server's tools and previews. `remit unwrap NAME` gives it back."
        yield with_home(advice, home)


def _finish(client: McpHost, home: Path | None, output: Output, *, yes: bool) -> None:
    if offer_start_at_login(home, output, yes=yes):
        step = "Next, run `remit login` to open the console"
    else:
        step = "Next, run `remit up`"
    print(with_home(f"{step}, and then restart {client}.", home))


def _replace_entries(file: ClientFile, home: Path, moved: Sequence[_Result]) -> Iterator[str]:
    """Edit the client's files, and yield notes."""
    remit = next(iter(client_configuration(file.client, ConnectionMode.CONNECT, _gateway(home)).values()))[SERVER]
    has_user_entry = file.project is not None and _user_entry(file.client, home) is not None
    entries = [(each.entry, each.server or "") for each in moved]
    settings = [setting for each in moved for setting in each.settings]
    move_in.replace_entries(home, file, entries, None if has_user_entry else remit, settings)
    if file.project and not has_user_entry:
        yield (
            f"Remit's entry in {file.path} has paths of this computer. If you share that file, remove the entry and "
            f"run `remit up --for {file.client} --install`."
        )
    for path in dict.fromkeys(each.file for each in settings if each.purpose == "connect"):
        yield f'Added "{SERVER}" to the allowed servers in {path}.'
    for each in collect_own_backups(home, file.path):
        yield f"An earlier copy of the client's file is now {each}."
    for path in files_with_secrets(file.path, {secret for each in moved for secret in each.secrets}):
        yield f"{path} still contains a secret of these servers. Remove it there."


def _user_entry(client: McpHost, home: Path) -> tuple[ClientFile, ClientEntry] | None:
    """Return the entry with which the client reaches this home in every project."""
    try:
        file = ClientFile(config_file_of(client), client)
    except expected_errors():
        return None
    ours = (each for each in file.entries() if each.is_remit and each.is_enabled and not each.project)
    return next(((file, each) for each in ours if _leads_to(each, home)), None)


def _remit_entry(file: ClientFile, home: Path) -> tuple[ClientFile, ClientEntry] | None:
    """Return the entry with which the client reaches this home in the current project, as it is saved now."""
    file = ClientFile(file.path, file.client)
    ours = (each for each in file.entries() if each.is_remit and each.project in (None, Path.cwd()))
    return next(((file, each) for each in ours if _leads_to(each, home)), None) or _user_entry(file.client, home)


def _leads_to(entry: ClientEntry, home: Path) -> bool:
    url = _gateway(home).url if (home / CONFIG_NAME).exists() else str(home)
    return url in str(entry.values) or f"'{home}'" in str(entry.values)


def _open_client_file(origin: str) -> ClientFile:
    client = McpHost(origin) if origin in CLIENTS else None
    path = config_file_of(client) if client else Path(os.path.abspath(os.path.expanduser(origin)))
    if not path.exists():
        fix = f"Give one of {', '.join(CLIENTS)}, or the path of a configuration file."
        if client and (project := next(filter(Path.exists, project_files(client)), None)):
            fix = f"For this project's servers, run `remit wrap --from {project}`."
        raise CommandFailed("client_config_missing", f"{path} does not exist.", fix)
    return ClientFile(path, client)


def _chosen_entries(file: ClientFile, names: Sequence[str]) -> list[ClientEntry]:
    entries = [entry for entry in file.entries() if not entry.is_remit]
    for name in names:
        if not any(name in (entry.name, server_name(entry.name)) for entry in entries):
            known = ", ".join(entry.name for entry in entries) or "none"
            raise usage_error(f'{file.path} has no server "{name}".', f"Its servers: {known}.")
    if not entries:
        fix = " ".join(_other_files(file, file.client)) or "If they were moved already, run `remit up`."
        raise CommandFailed("no_servers", f"{file.path} has no MCP servers to move.", fix)
    return [entry for entry in entries if not names or {entry.name, server_name(entry.name)} & set(names)]


def _check_client(file: ClientFile, home: Path) -> None:
    """Fail before any server starts if the client's file could not be finished."""
    if not os.access(file.path.resolve().parent, os.W_OK):
        raise CommandFailed("config_not_writable", f"Cannot write {file.path}.", "Run this as the owner of that file.")
    ours = [entry for entry in file.entries() if entry.is_remit and entry.project in (None, Path.cwd())]
    if ours and not any(_leads_to(entry, home) for entry in ours):
        fix = "Name its home with --home DIR, or remove that entry."
        problem = f'The entry "{ours[0].name}" in {file.path} does not lead to the home {home}.'
        raise CommandFailed(ErrorCode.CONFLICT, problem, fix)


def _gateway(home: Path) -> GatewayConnection:
    if (url := load_config(home).settings.http.url()) is None:
        fix = "Set [http] public_url in remit.toml."
        raise CommandFailed("no_address", "The gateway's public URL is not configured.", fix)
    return GatewayConnection(remit=own_command(), url=url, home=home, token_file=home / "tokens" / AGENT_DEFAULT)


@dataclass(frozen=True)
class _Mover:
    """Wraps the servers of one file. `are_named` says that the command line names them."""

    file: ClientFile
    draft: DraftServer
    home: Path
    output: Output
    are_named: bool
    trust_folder: bool
    yes: bool
    all_projects: bool

    def move(self, entries: Sequence[ClientEntry]) -> list[_Result]:
        """An entry for the same server as an earlier one waits until that is saved, and then shares it."""
        results = [_Result(entry, "waiting") for entry in entries]
        if entries:
            self.output.note(f"Looking at {', '.join(entry.name for entry in entries)}...")
        while turn := [position for position, each in enumerate(results) if each.status == "waiting"]:
            batch: list[_Result] = []
            for position in turn:
                batch.append(self._prepare(entries[position], batch))
            if not self.yes and any(each.needs_answer for each in batch):
                self._confirm(batch)
            for position, result in zip(turn, batch, strict=True):
                results[position] = self._save(result)
        return results

    def _confirm(self, batch: list[_Result]) -> None:
        """Only a person who has read the list can give up a restriction. Without an answer, no draft is saved."""

        def change_entry(verb: str, position: int) -> ServerRow:
            result = batch[position]
            others = [each for each in batch if each is not result]
            if verb == "skip":
                batch[position] = _Result(result.entry, "skipped", "as you chose")
            elif result.status != "moved":
                batch[position] = self._prepare(result.entry, others, [*result.given_up, *result.losses])
            return batch[position].overview_row()

        try:
            confirm_servers([each.overview_row() for each in batch], change_entry)
            if can_ask():
                drafts = [each.draft for each in batch if each.draft]
                ask_about_unmarked_reads(drafts)
                ask_about_pairs_of_each(drafts)
        except CommandFailed as error:
            if error.code != ErrorCode.USAGE:
                raise
            unanswered = [each.entry for each in batch if each.draft or each.given_up or each.status == "waiting"]
            batch[:] = [_failure(each.entry, error) if each.entry in unanswered else each for each in batch]

    def _save(self, result: _Result) -> _Result:
        if result.draft:
            try:
                saved = result.draft.save()
            except expected_errors() as error:
                return _failure(result.entry, error)
            result.tools = saved["tools"]
            result.previews = saved["previews"]
            result.notes[:0] = [*saved["notes"], *result.draft.preview().ability_lines()]
        return result

    def _prepare(self, entry: ClientEntry, others: Sequence[_Result], given_up: Sequence[str] = ()) -> _Result:
        """List an entry's tools, and write nothing. `others` are the entries that will be saved with it."""
        if not entry.is_enabled and not self.are_named:
            return _Result(entry, "skipped", "disabled in the client")
        if entry.project and entry.project.resolve() != Path.cwd():
            return _Result(entry, "skipped", f"only for {entry.project}; run this command there")
        logging.disable(logging.ERROR)  # the result names the cause
        try:
            restrictions = restrictions_of(self.file, entry)
            if restrictions.disabled and not self.are_named:
                return _Result(entry, "skipped", restrictions.disabled)
            server = resolve_entry(self.file, entry)
            restrictions.add_limit("off", self.file.path, lambda tool: server.hides(tool.name))
            for key in server.sign_in.unsupported:
                restrictions.add_obstacle(f"Remit's sign-in has no equivalent of its OAuth setting {key}.")
            result = self._draft_or_reuse(entry, server, restrictions, others, given_up)
        except _CannotCarryOverError as error:
            fix = "Change those settings, or run this without --yes and confirm the move."
            reason = f"Remit cannot carry this over:{_indented(error.losses)} {fix}"
            return _Result(entry, "failed", reason, losses=error.losses, given_up=given_up)
        except expected_errors() as error:
            return _failure(entry, error)
        finally:
            logging.disable(logging.NOTSET)
        result.given_up = given_up
        result.secrets = secrets_of(server)
        result.notes += [f"Its secret is still in {each}. Remove it there." for each in server.kept_in]
        self._add_settings(result, server, restrictions)
        return result

    def _draft_or_reuse(
        self,
        entry: ClientEntry,
        server: ClientServer,
        restrictions: Restrictions,
        others: Sequence[_Result],
        given_up: Sequence[str],
    ) -> _Result:
        from adapters.http.network import DIRECT

        twins = (each for each in others if each.connection and server.connection.is_same(each.connection))
        if twin := next(twins, None):
            return _Result(entry, "waiting", f"follows {twin.server}, which has the same connection")
        _check_losses(restrictions.obstacles(), given_up)  # before the server is started
        config = existing_config(self.home)
        if config and (name := _already_wrapped(config, server)):
            _check_scopes(config, name, server)
            modes = _wrapped_tools(config, name)
            _check_modes_are_strict_enough(config, name, modes, restrictions)
            _check_losses(restrictions.obstacles([tool for tool, _ in modes.values()]), given_up)
            return _Result(
                entry, "moved", "was wrapped already", name, notes=shared_root_notes(config, name, server.root)
            )
        wider_reach = self._wider_reach(entry)
        taken = [*config.settings.intent, *(path.stem for path in self.home.glob("intents/*"))] if config else []
        name = server_name(entry.name, [*taken, *(each.server for each in others if each.server)])
        network = config.network() if config else DIRECT
        source = source_from_client(name, server, self.home, network, trust_folder=self.trust_folder)
        tools = [Tool(tool.name, tool.read_only) for tool in source.tools]
        limits = {tool.name: limit for tool in tools if (limit := restrictions.limit_of(tool))}
        _check_losses(restrictions.obstacles(tools), given_up)
        draft = self.draft(name, source, limits)
        if not self.yes:
            draft.preview()  # a mistake in a profile fails this entry, and not the table of all
        return _Result(entry, "moved", server=name, draft=draft, connection=server.connection, wider_reach=wider_reach)

    def _wider_reach(self, entry: ClientEntry) -> str:
        """All of Remit's entries share one agent, including those that are added later. Raises CommandFailed."""
        project = entry.project or self.file.project
        if project is None or self.all_projects:
            return ""
        problem = f"It belongs to the project {project}. Once it is moved, agents get it in every project."
        if self.yes:
            fix = "To move it anyway, add --all-projects, or run this without --yes."
            raise CommandFailed("not_confirmed", problem, fix)
        return problem

    def _add_settings(self, result: _Result, server: ClientServer, restrictions: Restrictions) -> None:
        client = self.file.client
        for path, keys in restrictions.allow_lists.items():
            result.settings.append(
                AddedSetting(client=client, file=path, keys=keys, value=SERVER, is_item=True, purpose="connect")
            )
        if restrictions.needs_placeholder:
            nowhere = {"url": "https://moved-to-remit.invalid"} if server.connection.url else {"command": "false"}
            placeholder = AddedSetting(
                client=client,
                file=self.file.path,
                keys=(*result.entry.table, result.entry.name),
                value=nowhere | {"enabled": False},
                purpose="placeholder",
                server=result.server,
            )
            result.settings.append(placeholder)
            result.notes.append("A disabled entry takes its place, because another file of the client extends it.")


def _check_losses(obstacles: Sequence[str], given_up: Sequence[str]) -> None:
    if losses := [each for each in obstacles if each not in given_up]:
        raise _CannotCarryOverError(losses)


def _indented(losses: Sequence[str]) -> str:
    return "".join(f"\n  {escape_invisible(each)}" for each in losses)


def _failure(entry: ClientEntry, error: BaseException) -> _Result:
    """Return the result of an entry that stays. An interruption ends the whole command."""
    failure = as_failure(error)
    if failure.code == ErrorCode.INTERRUPTED:
        raise error
    return _Result(entry, "failed", f"{failure.message} {failure.fix}".strip())


def _wrapped_tools(config: Config, name: str) -> dict[str, tuple[Tool, str]]:
    """Return each tool of a wrapped server with its mode, by the name of its table."""
    tables = next(file.get("tools", {}) for each, file, _ in wrapped_systems(config) if each == name)
    return {
        key: (Tool(table.get("tool", key), bool(table.get("read_only_hint"))), table.get("mode"))
        for key, table in tables.items()
    }


def _check_modes_are_strict_enough(
    config: Config, name: str, modes: Mapping[str, tuple[Tool, str]], restrictions: Restrictions
) -> None:
    """Sharing a wrapped server must not give this client more than it had."""
    needed = {
        key: limit.mode
        for key, (tool, mode) in modes.items()
        if (limit := restrictions.limit_of(tool)) and mode not in MODES[MODES.index(limit.mode) :]
    }
    if needed:
        problem = (
            f"This server is already wrapped as {name}, with tools that this client restricts: {', '.join(needed)}."
        )
        command = " ".join(["remit wrap", name, *(f"--{mode} {tool}" for tool, mode in needed.items())])
        fix = f"Restrict them for every client with `{command}`, or lift the restriction. Then run this again."
        raise CommandFailed(ErrorCode.CONFLICT, problem, with_home(fix, config.home))


def _check_scopes(config: Config, name: str, server: ClientServer) -> None:
    """Sharing a sign-in must not give this client scopes that it did not ask for."""
    from server.intents.accounts import sign_ins_of

    for _, stored in sign_ins_of(config, name) if server.sign_in.scopes else ():
        granted = set(stored.read().options.get("scope", "").split())
        if not granted or not granted <= server.sign_in.scopes:
            problem = f"This server is already wrapped as {name}, with a sign-in that is not limited to its scopes."
            command = server.sign_in.command(name, server.connection.headers)
            fix = f"Sign in again with `{command}`. Then run this again."
            raise CommandFailed(ErrorCode.CONFLICT, problem, with_home(fix, config.home))


def _already_wrapped(config: Config, server: ClientServer) -> str | None:
    """Find the same server from an interrupted run, another client or an earlier `remit wrap`."""
    folder = server.connection.directory
    for name, wrapped in wrapped_connections(config):
        any_folder = folder is None or contains_home(folder, config.home)
        if server.connection.is_same(wrapped) and (any_folder or folder == wrapped.directory):
            return name
    return None


def _other_files(file: ClientFile, origin: str) -> Iterator[str]:
    """A project's file is usually shared through version control, so it is changed only if it is named."""
    others = project_files(file.client) if origin in CLIENTS else []
    if others:
        others += [file.path.with_name(name) for name in file.profile.merged_files]
    for path in others:
        if path.exists() and not path.samefile(file.path) and _may_have_servers(path, file.client):
            yield f"The servers in {path} stay. To move them, run `remit wrap --from {shlex.quote(str(path))}`."


def _may_have_servers(path: Path, client: McpHost) -> bool:
    """An entry without a command or URL only extends that of another file."""
    try:
        entries = [each for each in ClientFile(path, client).entries() if not each.is_remit]
    except expected_errors():
        return True
    return any(each.command or "url" in str(each.values).lower() for each in entries)
