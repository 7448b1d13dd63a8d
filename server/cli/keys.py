"""`keys`: the issuer's keys, changing the one that signs, and a key for one more operator."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from server.cli.help_text import group
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting, with_installation
from server.cli.output import Output, document, line, table
from server.configuration.roles import Verb
from server.exits import CommandFailed, Exit

if TYPE_CHECKING:
    from server.admin.key_rotation import KnownKey
    from server.app import Installation
    from server.configuration.loader import Config

keys = group("Keys that sign tokens, and a new one for an operator.")
_SECTION: Final = """\
[operator.{name}]
key = "{key}"
roles = ["approve"]"""


def register(app: typer.Typer) -> None:
    """Add these commands."""
    app.add_typer(keys, name="keys")


@keys.command("ls")
def list_keys(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Which key signs, and until when older ones are accepted. The digest of this public set stands in the journal
    with every command that was accepted under it."""
    from server.admin.key_rotation import key_set_digest
    from server.agent_api.results import moment

    async def work(at: Installation) -> None:
        found = [await _shown(at, key) for key in _known(at.config)]
        rows = [
            (key["kid"], key["algorithm"], key["standing"], *(moment(s * 1000) if s else None for s in times))
            for key in found
            for times in [(key["replaced"], key["leaves"])]
        ]
        digest = key_set_digest(at.config)
        Output(as_json).show(
            {"keys": found, "digest": digest},
            table(["key", "algorithm", "standing", "replaced", "leaves the set after"], rows),
            line(f"The set is {digest}."),
        )

    with_installation(home, work)


@keys.command("rotate")
def rotate(operator: OperatorOption = None, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Sign with a new key from now on. Tokens of the old one are accepted until they have expired."""
    from server.admin import key_rotation
    from server.agent_api.results import moment

    async def work(at: Installation) -> None:
        by, now_s = await acting(at, operator, Verb.KEYS_ROTATE).signs("keys"), at.clock.now_ms() // 1000
        done = key_rotation.rotate(at.config.home, now_s, by=by)
        data = {
            "kid": done.kid,
            "replaced": done.replaced,
            "replaced_leaves": done.leaves_s,
            "pruned": list(done.pruned),
            "key_file": str(done.key_file),
        }
        told = data | {"replaced_leaves": moment(done.leaves_s * 1000)}
        output = Output(as_json)
        output.show(data, line(f"{done.kid} signs from now on.", "bold green"), document(told))
        output.note(
            f"Gateways on other machines need the new {at.config.settings.gateway.jwks} before its first token."
        )

    with_installation(home, work)


@keys.command("retire")
def retire(
    kid: Annotated[str, typer.Argument(help="See `remit keys ls`.")],
    now: Annotated[bool, typer.Option("--now", help="Although tokens that it signed may still be out.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Take an old key out of the set. After a compromise also: `remit revoke key`, which holds what it allowed."""
    from server.admin import key_rotation

    async def work(at: Installation) -> None:
        await acting(at, operator, Verb.KEYS_RETIRE).signs(kid, at_once=now)
        try:
            key_rotation.retire(at.config.home, kid, at.clock.now_ms() // 1000, at_once=now)
        except key_rotation.RotationRefused as error:
            raise CommandFailed(error.code, error.message, error.fix, Exit.AUTH) from None
        Output(as_json).show({"kid": kid, "retired": True}, line(f"{kid} is not accepted any more."))

    with_installation(home, work)


@keys.command("operator")
def operator_key(
    name: Annotated[str, typer.Argument(help="Of the new operator, e.g. ben.")],
    out: Annotated[Path | None, typer.Option(help="Where the key goes (0600); else NAME.pem in this folder.")] = None,
    as_json: JsonOption = False,
) -> None:
    """Make a key for one more operator, and print what goes into `remit.toml`. It needs no home: whoever is to have the
    key runs it on their own machine, and hands over what was printed. Nothing is allowed before that stands there."""
    from capabilities.identifiers import is_segment
    from capabilities.keys import generate_operator_key, save_private_key

    if not is_segment(name):
        fix = "Use lower-case letters, digits, dots and dashes."
        raise CommandFailed("usage", f"{name} cannot be an operator's name.", fix, Exit.USAGE)
    path = (out or Path(f"{name}.pem")).absolute()
    key = generate_operator_key(name)
    save_private_key(key, path)
    public = key.public_key().encode()
    output = Output(as_json)
    output.show({"operator": name, "key": public, "key_file": str(path)}, line(_SECTION.format(name=name, key=public)))
    output.note(f"These lines go into remit.toml. {path} belongs to {name} alone, who names it with --operator-key.")


def _known(config: Config) -> tuple[KnownKey, ...]:
    from server.admin.key_rotation import known_keys

    return known_keys(config)


async def _shown(at: Installation, key: KnownKey) -> dict[str, Any]:
    from capabilities.revocation import RevocationKind, RevocationScope
    from execution.store import authority

    name = authority.revocation(RevocationScope(tenant=at.tenant, kind=RevocationKind.KEY, value=key.kid))
    revoked = bool(await at.store.read(lambda conn: authority.in_force(conn, (name,))))
    standing = "revoked" if revoked else "signs" if key.signs else "accepted"
    return {
        "kid": key.kid,
        "algorithm": key.algorithm,
        "standing": standing,
        "signs": key.signs,
        "revoked": revoked,
        "replaced": key.replaced_s,
        "leaves": key.leaves_s,
    }
