"""Takes a wrapped server out of a home: its waiting commands, rules, settings, secrets and file. History stays."""

import asyncio
import stat
import tomllib
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import tomlkit

from _remit import files as _files
from capabilities.keyfile import is_script, replace_file
from execution.core.calls.batches import is_amid_batches
from execution.core.command import Command, SagaState
from execution.core.root_kinds import Kind
from execution.core.states import Phase
from execution.store.commands.registry import active_roots_by_definition
from execution.store.connection import Connection
from execution.views.plans.groups import load_group
from server.configuration.loader import CONFIG_BYTES_MAX, CONFIG_NAME, Config, ConfigError, parse_settings
from server.configuration.roles import OperatorVerb
from server.configuration.secret_files import is_in_use
from server.exits import CommandFailed
from server.intents.accounts import sign_ins_of
from server.operations.access.signing import ActingOperator, acting_with_key
from server.operations.history.lookup import saga_of
from server.operations.repair.apply_act import apply_signed_act
from server.operations.rules.rules import RuleView, list_rules, revoke_rule
from server.runtime.installation import Installation
from server.setup.backup.export_home import _file_settings
from server.setup.clients.servers import _without_toml_tables

REASON: Final = "its server was unwrapped"
SETTLE_S: Final = 60.0
POLL_S: Final = 0.2


@dataclass(frozen=True)
class Removal:
    """What goes with a server. `settings` is remit.toml without it."""

    name: str
    commands: Sequence[Command]
    rules: Sequence[RuleView]
    files: Sequence[Path]
    settings: str


async def plan_removal(at: Installation, name: str) -> Removal:
    """Change nothing. Raises CommandFailed if a command of the server can no longer be cancelled."""
    commands = await _unfinished_commands(at, name)
    for root in commands:
        if is_amid_batches(await saga_of(at, root.command_id)):
            problem = f"{root.command_id} has made only some of its batches on {name}."
            fix = "Nothing was changed. Let it finish, or cancel it. Its undo works only while the server is wrapped."
            raise CommandFailed("commands_unfinished", problem, fix)
    if late := [root.command_id for root in commands if root.phase is not Phase.PRE_PIVOT]:
        problem = f"Calls to {name} are running or have an unknown outcome: {', '.join(late)}."
        fix = "Nothing was changed. Let them finish under `remit up`, and rule on those in `remit review ls`."
        raise CommandFailed("commands_unfinished", problem, fix)
    rules = [view for view in await list_rules(at) if view.rule.act.subject.partition(".")[0] == name]
    settings = _settings_without(at.config, [*sorted(at.config.settings.companions(name)), name])
    return Removal(name, commands, rules, _own_files(at.config, name), settings)


async def end_commands_and_rules(at: Installation, removal: Removal, operator: str | None) -> None:
    """Revoke the rules and cancel the commands, with the operator's signature. Raises CommandFailed."""
    for view in removal.rules:
        await revoke_rule(acting_with_key(at, operator, OperatorVerb.RULE_REVOKE), view.rule.act.act_id, REASON)
    if await _unfinished_commands(at, removal.name):
        await _cancel_commands(acting_with_key(at, operator, OperatorVerb.CANCEL), removal.name)


def remove_from_home(config: Config, removal: Removal) -> None:
    """The settings go first, because a home whose section names a missing file does not start."""
    path = (config.home / CONFIG_NAME).resolve()
    replace_file(path, _settings_without(config, [removal.name]).encode(), mode=stat.S_IMODE(path.stat().st_mode))
    for file in removal.files:
        file.unlink(missing_ok=True)


async def _unfinished_commands(at: Installation, name: str) -> list[Command]:
    active = await at.store.read(active_roots_by_definition)
    sagas = [await saga_of(at, command_id) for ids in active.values() for command_id in ids]

    def calls_server(conn: Connection, saga: SagaState) -> bool:
        calls = load_group(conn, saga, contents=False).calls if saga.kind is Kind.PLAN else ()
        entries = (at.catalog.intents.get(call.intent) for call in calls)
        return saga.root.object_kind == name or any(entry and entry.object_kind == name for entry in entries)

    unfinished = [saga for saga in sagas if not saga.root.is_terminal]
    return await at.store.read(lambda conn: [saga.root for saga in unfinished if calls_server(conn, saga)])


async def _cancel_commands(who: ActingOperator, name: str) -> None:
    """Run the cancelled commands to their end here. Afterwards no worker would have their definitions."""
    from execution.bus.memory import MemoryBus
    from execution.engine.orchestrator import run_saga
    from server.intents.ports import worker_systems

    at, outside = who.at, worker_systems(who.at)
    worker, deadline_s = at.worker(outside.ports, MemoryBus()), at.clock.awake_s() + SETTLE_S
    try:
        while roots := await _unfinished_commands(at, name):
            if at.clock.awake_s() > deadline_s:
                fix = f"The server is still wrapped. Run `remit why {roots[0].command_id}`, then try again."
                raise CommandFailed("commands_unfinished", f"{roots[0].command_id} could not be cancelled.", fix)
            for root in (root for root in roots if root.ending is None and root.phase is Phase.PRE_PIVOT):
                await apply_signed_act(at, await who.signed(root.command_id, reason=REASON))
            for root in roots:
                async with worker.env.slots:
                    await run_saga(worker.env, root.command_id)
            await asyncio.sleep(POLL_S)
    finally:
        await outside.aclose()


def _own_files(config: Config, name: str) -> list[Path]:
    """Return the server's file, secrets and sign-ins, if they are in the home and nothing else uses them."""
    section = config.settings.intent[name].model_dump()
    own = [config.path(each) for each in (section["file"], *_file_settings(section)) if each]
    own += config.home.glob(f"secrets/{name}.env_*")  # also variables that the server no longer gets
    shared: set[Path] = set()
    for other in config.settings.intent:
        with suppress(ConfigError):
            files = [stored.file for _, stored in sign_ins_of(config, other)]
            (own.extend if other == name else shared.update)(files)
    in_home = {path for path in own if path.resolve().is_relative_to(config.home.resolve())}
    in_home -= {path for path in in_home if is_script(path)}  # the operator wrote it
    return sorted(path for path in in_home - shared if not is_in_use(config.home, path, except_by=("intent", name)))


def _without_section(before: str, name: str) -> str:
    text = _without_toml_tables(before, ("intent", name))[0]
    if name not in tomllib.loads(text).get("intent", ()):
        return text
    document: Any = tomlkit.parse(before)
    del document["intent"][name]
    return tomlkit.dumps(document)


def _settings_without(config: Config, names: Sequence[str]) -> str:
    path = config.home / CONFIG_NAME
    text = _files.read_text(path, bytes_max=CONFIG_BYTES_MAX)
    for name in names:
        text = _without_section(text, name)
    try:
        parse_settings(text, path)
    except ConfigError as error:
        name = names[-1]
        fix = f"Nothing was changed. Remove {name} from that setting first."
        raise CommandFailed("server_in_use", f"Another setting depends on {name}: {error}.", fix) from None
    return text
