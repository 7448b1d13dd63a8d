"""The parts of a move that touch a home: `python -m server.hosting.isolated.steps STEP HOME [JSON]`.

Each runs as the owner of that home, so that no link or file of that account can mislead root. A step prints its result
or its error as JSON, except that `export_home` prints a backup.
"""

import asyncio
import json
import os
import shutil
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import tomlkit

from _remit import files
from capabilities.keyfile import PRIVATE_MODE, replace_file
from capabilities.keys import generate_operator_key, save_private_key
from execution.store.access import authority
from execution.store.errors import StoreError
from execution.store.maintenance import snapshot
from server.app import open_for_inspection
from server.configuration.isolation import MARKER, Isolation
from server.configuration.loader import CONFIG_NAME, ConfigError, load_config
from server.configuration.roles import OperatorRole, OperatorVerb
from server.exits import CommandFailed
from server.hosting.isolated import checks
from server.intents.loading import SERVER_BYTES_MAX
from server.operations.access import key_rotation, revocations, tokens
from server.operations.access.access import UP_EVIDENCE, AgentAccess, agents_access, serve_decision
from server.operations.access.signing import ActingOperator, acting_with_key
from server.operations.people import invitations, operator_config
from server.operations.people.removal import is_open
from server.permissions.operators import KEY_SUFFIX, KEYS_FOLDER
from server.setup.backup import backup
from server.setup.backup.move import confirm_move
from server.setup.clients.moved_entries import wrapped_systems
from server.setup.installing.upgrade import check_upgrade

DECISIONS_MAX: Final = 1_000
INVITATION_S: Final = 3 * 86_400


def _check_idle(home: Path) -> None:
    """An unfinished command keeps the program and folder with which it started, so it could not finish after a move."""
    unfinished = asyncio.run(check_upgrade(load_config(home))).unfinished
    if waiting := [command_id for ids in unfinished.values() for command_id in ids]:
        fix = "Let them finish, or reject them. `remit ls` lists them."
        raise CommandFailed("commands_unfinished", f"Some commands are unfinished: {', '.join(waiting[:5])}.", fix)


def inspect_home(home: Path) -> dict[str, str]:
    """Refuse a home that cannot be isolated. Return the folder of each stdio server."""
    config = load_config(home)
    if config.uses_postgresql:
        raise CommandFailed("sqlite_required", "The journal is in PostgreSQL.", "Use `remit export-home` instead.")
    if snapshot.is_open_elsewhere(config.database):
        fix = "Stop `remit up`, or run `remit service uninstall` without sudo."
        raise CommandFailed("already_running", f"Remit is running in {home}.", fix)
    if problems := list(checks.obstacles(config)):
        raise CommandFailed("cannot_isolate", "\n".join(problems))
    _check_idle(home)
    return {
        name: str(file.get("directory", "")) for name, file, system in wrapped_systems(config) if "command" in system
    }


def export_home(home: Path) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        file, _ = backup.back_up(load_config(home), Path(scratch), lambda copy: None, encrypt=False)
        with file.open("rb") as packed:
            shutil.copyfileobj(packed, sys.stdout.buffer)


def import_home(home: Path, directories: Mapping[str, str]) -> None:
    """Make a home from the backup on stdin, with other folders for its servers."""
    with tempfile.NamedTemporaryFile() as packed:
        shutil.copyfileobj(sys.stdin.buffer, packed)
        packed.flush()
        backup.restore(Path(packed.name), home, lambda copy: None, replace=False)
    (home / MARKER).unlink(missing_ok=True)
    config = load_config(home)
    for name in directories.keys() & config.settings.intent.keys():
        file = config.path(config.settings.intent[name].file or "")
        document = tomlkit.parse(files.read_text(file, bytes_max=SERVER_BYTES_MAX))
        document["directory"] = directories[name]
        replace_file(file, tomlkit.dumps(document).encode(), mode=PRIVATE_MODE)


def idle_servers(home: Path) -> list[str]:
    """Refuse a home with unfinished commands. Return its stdio servers."""
    _check_idle(home)
    return [name for name, _, system in wrapped_systems(load_config(home)) if "command" in system]


def adopt_home(home: Path, isolation: Mapping[str, Any]) -> dict[str, Any]:
    """Replace the keys and drop the tokens, which the person could read. Return the fields of `Installed`."""
    if problems := list(checks.unreachable_paths(load_config(home))):
        raise CommandFailed("cannot_isolate", "\n".join(problems))
    names = _operators_with_key_files(home)
    chosen = asyncio.run(_chosen_access(home))  # before the keys change, while its signatures can be checked
    for name in names:
        key, file = generate_operator_key(name), home / KEYS_FOLDER / f"{name}{KEY_SUFFIX}"
        file.unlink()
        save_private_key(key, file)
        operator_config.replace_key(home, name, key.public_key().encode())
    for file in (file for folder in ("tokens", "invitations") for file in home.glob(f"{folder}/*") if file.is_file()):
        file.unlink()
    (home / MARKER).write_text(Isolation.model_validate(isolation).model_dump_json(indent=2))
    invitation = asyncio.run(_end_earlier_access(home, names[0], chosen))
    approvers = [
        {
            "name": name,
            "key": bool(each.key and each.key_approves),
            "passkeys": [p.passkey().code for p in each.passkeys],
        }
        for name, each in load_config(home).settings.operator.items()
        if OperatorRole.APPROVE in each.roles
    ]
    return {"operator": names[0], "invitation": invitation, "approvers": approvers}


def return_home(home: Path, origin: str) -> None:
    """Put a home that came back from the service in its former place."""

    async def confirm() -> None:
        async with open_for_inspection(load_config(home)) as at:
            signer = acting_with_key(at, _operators_with_key_files(home)[0], OperatorVerb.CONFIRM_MOVE)
            await confirm_move(signer, "isolation ended")

    asyncio.run(confirm())
    _take_place(home, Path(origin))


def _operators_with_key_files(home: Path) -> list[str]:
    """The first one has the most roles, and signs for the service."""
    known = load_config(home).settings.operator
    names = [file.stem for file in home.glob(f"{KEYS_FOLDER}/*{KEY_SUFFIX}") if file.stem in known]
    if not names:
        fix = f"Copy it to {KEYS_FOLDER}/NAME{KEY_SUFFIX} in the home."
        raise CommandFailed("operator_key_needed", "The service needs an operator's key file to renew tokens.", fix)
    return sorted(names, key=lambda name: (-len(known[name].roles), name))


async def _chosen_access(home: Path) -> list[AgentAccess]:
    """Return the open access that was chosen with `remit up --access`."""
    async with open_for_inspection(load_config(home)) as at:
        chosen = []
        for access in await agents_access(at):
            is_usable = is_open(access.decision, at.clock.now_ms()) and not access.obstacle
            if is_usable and UP_EVIDENCE not in json.loads(access.decision.evidence):
                chosen.append(access)
        return chosen


async def _sign_again(who: ActingOperator, access: AgentAccess) -> None:
    """Without a decision, `remit up` would give the agent everything that is configured."""
    at = who.at
    copy = replace(
        access.decision,
        decision_id=at.ids.new("dec"),
        opened_by=who.by,
        opened_at_ms=at.clock.now_ms(),
        tokens_issued=0,
        uses=0,
    )
    await who.sign_and_record(access.agent, act_id=copy.decision_id, **tokens.signed_decision_fields(copy))
    await at.store.transact(lambda conn: authority.open_decision(conn, copy))
    serve_decision(at.config.home, access.agent, copy.decision_id)


async def _end_earlier_access(home: Path, operator: str, chosen: list[AgentAccess]) -> str:
    """Confirm the move, replace the token signing key and close the decisions. Return a link that adds a passkey."""
    async with open_for_inspection(load_config(home)) as at:
        signer, now_ms = partial(acting_with_key, at, operator), at.clock.now_ms()
        await confirm_move(signer(OperatorVerb.CONFIRM_MOVE), "isolation began")
        async with signer(OperatorVerb.KEYS_ROTATE).attempt("keys") as by:
            revoked = await revocations.revoked_names(at, "key")
            current = key_rotation.rotate(home, now_ms // 1000, by=by, revoked=revoked).kid
        for kid in (key.kid for key in key_rotation.known_keys(load_config(home)) if key.kid != current):
            async with signer(OperatorVerb.KEYS_RETIRE).attempt(kid, at_once=True):
                key_rotation.retire(home, kid, now_ms // 1000, at_once=True)
        opened = partial(authority.list_decisions, tenant=at.tenant, limit=DECISIONS_MAX, open_at_ms=now_ms)
        for decision_id in (each.decision_id for each in await at.store.read(opened)):
            by = await signer(OperatorVerb.DECISION_CLOSE).sign_and_record(decision_id)
            await at.store.transact(partial(authority.close_decision, decision_id=decision_id, by=by, now_ms=now_ms))
        for access in chosen:
            await _sign_again(signer(OperatorVerb.DECISION_OPEN), access)
        return (await invitations.invite(at, operator, None, INVITATION_S)).url


def leave_pointer(home: Path, isolation: Mapping[str, Any], agent: str) -> None:
    """Replace the home with a folder that says where it went. The clients' entries keep working through its link."""
    moved, pointer = Isolation.model_validate(isolation), _beside(home, "pointer")
    (pointer / "tokens").mkdir(mode=0o700, parents=True)
    (pointer / "tokens" / agent).symlink_to(moved.tokens / agent)
    (pointer / MARKER).write_text(moved.model_dump_json(indent=2))
    (pointer / CONFIG_NAME).write_text(f"# This home was moved to {moved.home}.\n")
    _take_place(pointer, home)


def _take_place(folder: Path, target: Path) -> None:
    """Rename the folder, and delete what had its name."""
    previous = _beside(target, "previous")
    if os.path.lexists(target):
        os.rename(target, previous)
    try:
        folder.rename(target)
    except OSError:
        previous.rename(target)
        raise
    shutil.rmtree(previous, ignore_errors=True)


def _beside(home: Path, suffix: str) -> Path:
    return backup._unused_path(home.with_name(f"{home.name}.{suffix}"))


def _main(step: str, home: str, arguments: str = "[]") -> int:
    os.umask(0o077)
    try:
        result = globals()[step](Path(home), *json.loads(arguments))
    except (CommandFailed, ConfigError, StoreError, OSError) as error:
        code, fix = getattr(error, "code", "os_error"), getattr(error, "fix", "")
        json.dump({"error": {"code": code, "message": str(error), "fix": fix}}, sys.stderr)
        return 1
    if result is not None:
        json.dump(result, sys.stdout)
    return 0


if __name__ == "__main__":
    sys.exit(_main(*sys.argv[1:]))
