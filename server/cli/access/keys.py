"""`remit keys`: lists, rotates and retires token signing keys, and creates operator keys."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from server.cli.help_text import new_command_group
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    acting_operator,
    advice_with_home,
    with_installation,
)
from server.cli.output import Output, render_document, render_table, text_block, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.configuration.loader import Config
    from server.operations.access.key_rotation import KnownKey
    from server.runtime.installation import Installation

keys = new_command_group("Manage token signing keys and create operator keys.")
_SECTION: Final = """\
[operator.{name}]
key = "{key}"
roles = ["approve"]"""


def register(app: typer.Typer) -> None:
    app.add_typer(keys, name="keys")


@keys.command("ls")
def list_keys(home: HomeOption = None, as_json: JsonOption = False) -> None:
    """List the token signing keys and their status.

    Also prints the key set's digest, which the journal records with each accepted command.
    """
    from server.gateway.results import format_time
    from server.operations.access.key_rotation import key_set_digest

    async def run_list_keys(at: Installation) -> None:
        found = [await _key_json(at, key) for key in _load_known_keys(at.config)]
        rows = [
            (key["kid"], key["algorithm"], key["standing"], *(format_time(s * 1000) if s else None for s in times))
            for key in found
            for times in [(key["replaced"], key["leaves"])]
        ]
        digest = key_set_digest(at.config)
        Output(as_json).show(
            {"keys": found, "digest": digest},
            render_table(["key", "algorithm", "status", "replaced", "can be retired after"], rows),
            text_line(f"Key set digest: {digest}"),
        )

    with_installation(home, run_list_keys)


@keys.command("rotate")
def rotate(operator: OperatorOption = None, home: HomeOption = None, as_json: JsonOption = False) -> None:
    """Switch to a new signing key. Existing tokens stay valid until they expire.

    Exported gateways refuse the new key's tokens until you export them again. Export an issuer after them.
    """
    from server.gateway.results import format_time
    from server.operations.access import key_advice, key_rotation, revocations

    async def run_rotate(at: Installation) -> None:
        async with acting_operator(at, operator, OperatorVerb.KEYS_ROTATE).attempt("keys") as by:
            revoked = await revocations.revoked_names(at, "key")
            done = key_rotation.rotate(at.config.home, at.clock.now_ms() // 1000, by=by, revoked=revoked)
        data = {
            "kid": done.kid,
            "replaced": done.replaced,
            "replaced_leaves": done.leaves_s,
            "pruned": list(done.pruned),
            "key_file": str(done.key_file),
        }
        told = data | {"replaced_leaves": format_time(done.leaves_s * 1000)}
        steps = key_advice.after_rotation(at.config, key_rotation.OVERLAP_S)
        Output(as_json).show(
            data | {"next_steps": steps},
            text_line(f"This home now signs new tokens with {done.kid}.", "bold green"),
            render_document(told),
            *(text_line(advice_with_home(step)) for step in steps),
        )

    with_installation(home, run_rotate)


@keys.command("retire")
def retire(
    kid: Annotated[str, typer.Argument(help="Key ID from `remit keys ls`.")],
    now: Annotated[bool, typer.Option("--now", help="Retire the key even if it has unexpired tokens.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Remove an old signing key. If it was compromised, also run `remit revoke key KID` to pause its commands.

    Exported gateways accept its tokens until you export them again, unless the key is revoked.
    """
    from server.operations.access import key_advice, key_rotation, revocations

    async def run_retire(at: Installation) -> None:
        async with acting_operator(at, operator, OperatorVerb.KEYS_RETIRE).attempt(kid, at_once=now):
            try:
                key_rotation.retire(at.config.home, kid, at.clock.now_ms() // 1000, at_once=now)
            except key_rotation.RotationRefused as error:
                raise CommandFailed(error.code, error.message, error.fix, ExitCode.AUTH) from None
        is_revoked = kid in await revocations.revoked_names(at, "key")
        effect, steps = key_advice.after_retirement(at.config, kid, is_revoked=is_revoked)
        Output(as_json).show(
            {"kid": kid, "retired": True, "next_steps": steps},
            text_line(f"Retired key {kid}. {effect}"),
            *(text_line(advice_with_home(step)) for step in steps),
        )

    with_installation(home, run_retire)


@keys.command("operator")
def operator_key(
    name: Annotated[str, typer.Argument(help="Name of the new person, e.g. ben.")],
    out: Annotated[Path | None, typer.Option(help="File for the private key (default: ./NAME.pem).")] = None,
    as_json: JsonOption = False,
) -> None:
    """Create an operator key and print its section for remit.toml.

    New operators can run this on their own machine, without a Remit home. The key has no permissions until the printed
    section is added to remit.toml.
    """
    from capabilities.identifiers import is_segment
    from capabilities.keys import generate_operator_key, save_private_key

    if not is_segment(name):
        fix = "Use lower-case letters, digits, dots and dashes."
        raise CommandFailed(ErrorCode.USAGE, f'Invalid operator name "{name}".', fix, ExitCode.USAGE)
    path = (out or Path(f"{name}.pem")).absolute()
    key = generate_operator_key(name)
    save_private_key(key, path)
    public = key.public_key().encode()
    output = Output(as_json)
    output.show(
        {"operator": name, "key": public, "key_file": str(path)}, text_block(_SECTION.format(name=name, key=public))
    )
    output.note(f"Add these lines to remit.toml. Keep {path} private; {name} passes it with --operator-key.")


def _load_known_keys(config: Config) -> tuple[KnownKey, ...]:
    from server.operations.access.key_rotation import known_keys

    return known_keys(config)


async def _key_json(at: Installation, key: KnownKey) -> dict[str, Any]:
    from server.operations.access.revocations import revoked_names

    revoked = key.kid in await revoked_names(at, "key")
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
