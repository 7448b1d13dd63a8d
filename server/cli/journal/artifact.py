"""`remit artifact`: stores content by hash, so that an agent can pass a reference instead of the content."""

import hashlib
import json
import re
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from _remit import files
from _remit.error_codes import ErrorCode
from server.cli.help_text import new_command_group
from server.cli.options import HomeOption, JsonOption, OperatorOption, ReasonOption, acting_operator, with_installation
from server.cli.output import Output, on_terminal, pluralize, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from execution.store.connection import Connection
    from server.jobs.journal.archive import ErasureResult
    from server.runtime.installation import Installation

SCHEME = "artifact://"
artifact = new_command_group("Store, read or erase article text and images.")


def register(app: typer.Typer) -> None:
    app.add_typer(artifact, name="artifact")


@artifact.command("put")
def put(
    file: Annotated[Path, typer.Argument(help="The file to store.", exists=True, dir_okay=False)],
    name: Annotated[
        str | None, typer.Option("--name", help="Permanent name for the content, e.g. article/0028/v1.")
    ] = None,
    format_: Annotated[
        str, typer.Option("--format", help="Text format: markdown, html or blocks. Images are detected automatically.")
    ] = "markdown",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Store a text or image file. Prints a reference to use as `payload_ref` or `featured_image`."""
    from capabilities.resources import is_resource
    from execution.store.commands import artifacts
    from execution.text.images import IMAGE_BYTES_MAX
    from server.gateway.request import MEDIA_TYPES

    if name is not None and not (is_resource(name) and not name.startswith("sha256/")):
        fix = "Use segments of a-z, 0-9, '.', '_' and '-' joined by '/', for example article/0028/v1."
        raise CommandFailed(ErrorCode.USAGE, f'Invalid artifact name "{name}".', fix, ExitCode.USAGE)
    if format_ not in MEDIA_TYPES:
        fix = f"Use one of: {', '.join(MEDIA_TYPES)}."
        raise CommandFailed(ErrorCode.USAGE, f'Unknown format "{format_}".', fix, ExitCode.USAGE)
    if file.stat().st_size > IMAGE_BYTES_MAX:  # the largest limit of any type, checked before reading
        raise _too_large_error(file.stat().st_size, IMAGE_BYTES_MAX)

    async def run_put(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.ARTIFACT_PUT)
        content, now_ms = files.read_bytes(file, bytes_max=IMAGE_BYTES_MAX), at.clock.now_ms()
        content = _convert_to_utf8(content, file)
        media_type, limit = _validate_media_type(content, MEDIA_TYPES[format_])

        def store_artifact(conn: Connection) -> str:
            stored = artifacts.put(conn, content, media_type=media_type, now_ms=now_ms, bytes_max=limit)
            if name is not None:
                artifacts.bind_name(conn, name, stored, now_ms)
            return stored

        async with who.attempt(hashlib.sha256(content).hexdigest(), name=name):
            digest = await at.store.transact(store_artifact)
        data = {"ref": f"{SCHEME}sha256/{digest}", "sha256": digest, "bytes": len(content), "media_type": media_type}
        data |= {"name": f"{SCHEME}{name}"} if name else {}
        Output(as_json).show(data, *(text_line(str(data[key])) for key in ("ref", "name") if key in data))

    with_installation(home, run_put)


def _convert_to_utf8(content: bytes, file: Path) -> bytes:
    """Convert UTF-16 and UTF-32 text to UTF-8. Images and UTF-8 stay unchanged, so their hash is the file's."""
    from execution.text.images import image_type

    if image_type(content) is not None:
        return content
    try:
        text = files.decode(content, file)
    except files.FileError as error:
        raise CommandFailed("not_text", str(error), "Use UTF-8 text, or a PNG, JPEG, GIF or WebP image.") from None
    return content if json.detect_encoding(content).startswith("utf-8") else text.encode()


def _validate_media_type(content: bytes, text_type: str) -> tuple[str, int]:
    """Validate the content. Return its media type and the size limit for that type."""
    from execution.text.images import IMAGE_BYTES_MAX, image_type, is_complete_image
    from server.gateway.arguments import CONTENT_BYTES_MAX

    image = image_type(content)
    limit = IMAGE_BYTES_MAX if image else CONTENT_BYTES_MAX
    if len(content) > limit:
        raise _too_large_error(len(content), limit)
    if image is not None and not is_complete_image(content, image):
        fix = "Export or copy the image again."
        raise CommandFailed("damaged_image", f"The image ({image}) is damaged or truncated.", fix)
    return image or text_type, limit


def _too_large_error(actual: int, limit: int) -> CommandFailed:
    return CommandFailed("too_long", "The file is too large.", f"The limit is {limit} bytes; the file has {actual}.")


@artifact.command("get")
def get(
    ref: Annotated[str, typer.Argument(help="Artifact reference: artifact://sha256/… or artifact://NAME.")],
    out: Annotated[Path | None, typer.Option("--out", help="Write to this file instead of stdout.")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Print stored content or save it to a file."""
    from server.jobs.journal.archive import load_content

    async def run_get(at: Installation) -> None:
        digest = await _resolve_reference(at, ref)
        found = await load_content(at, digest)
        if found is None:
            raise CommandFailed(
                ErrorCode.ARTIFACT_MISSING,
                f"Artifact {ref} was not found.",
                "Use the reference printed by `remit artifact put`.",
            )
        if found.content is None:
            what = f"Artifact {ref} was erased, or its archive file is missing."
            raise CommandFailed(
                ErrorCode.ARTIFACT_ERASED,
                what,
                "Restore the archive file, or store the content again with `remit artifact put FILE`.",
            )
        if out is not None:
            out.write_bytes(found.content)
        elif not as_json:
            sys.stdout.buffer.write(found.content)
            return
        data = {"sha256": found.sha256, "bytes": found.size, "media_type": found.media_type, "file": str(out or "")}
        Output(as_json).show(data, text_line(f"{found.size} bytes written to {out}"))

    with_installation(home, run_get)


@artifact.command("search")
def search(
    text: Annotated[str, typer.Argument(help="A value such as an email address. Case is ignored.")],
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List the commands whose arguments, pages or results hold a text, whether or not they ran."""
    from server.operations.repair.stored_text import commands_holding

    if not text.strip():
        raise CommandFailed(ErrorCode.USAGE, "The text is empty.", "Give the value to look for.", ExitCode.USAGE)

    async def run_search(at: Installation) -> None:
        found = await commands_holding(at, text.strip())
        lines = [*found] or ["No command holds this text."]
        lines.append("Archived details, undo copies and the text of articles were not searched.")
        Output(as_json).show({"commands": found}, *map(text_line, lines))

    with_installation(home, run_search)


@artifact.command("erase")
def erase(
    ref: Annotated[str, typer.Argument(help="artifact://sha256/…, artifact://NAME, or a full command ID.")],
    reason: ReasonOption = "erased by an operator",
    yes: Annotated[bool, typer.Option("--yes", help="Skip the confirmation prompt.")] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Permanently erase stored content, or a command's arguments and results. The journal still verifies."""

    from server.operations.approvals.approvals import explain_refusals
    from server.operations.history.lookup import saga_of
    from server.operations.repair.command_erasure import erasable_documents, erase_command, erase_content

    async def erase_artifact(at: Installation) -> None:
        who, digest = acting_operator(at, operator, OperatorVerb.ARTIFACT_ERASE), await _resolve_reference(at, ref)
        _confirm_erasure(digest, digest[:8], yes=yes, as_json=as_json)
        async with who.attempt(digest, reason=reason) as by, explain_refusals():
            done = await erase_content(at, digest, operator=by, reason=reason)
        data, rest = _finish_erasure(at, done, may_ask=not (yes or as_json))
        said = f"Erased {digest}, used by {pluralize(len(done.commands), 'command')}.{rest}"
        Output(as_json).show({"sha256": digest, **data}, text_line(said))

    async def erase_command_documents(at: Installation) -> None:
        who, saga = acting_operator(at, operator, OperatorVerb.ARTIFACT_ERASE), await saga_of(at, ref)
        found = await at.store.read(lambda conn: erasable_documents(conn, saga))
        _confirm_erasure(found.root_id, found.root_id[:8], yes=yes, as_json=as_json)
        async with who.attempt(found.root_id, reason=reason) as by, explain_refusals():
            done = await erase_command(at, found, operator=by, reason=reason)
        data, rest = _finish_erasure(at, done, may_ask=not (yes or as_json))
        data |= {"arguments_erased": found.has_arguments, "related_commands": list(found.related)}
        what = "arguments, title, results and messages" if found.has_arguments else "outputs and messages"
        caveats = (text_line(each, "yellow") for each in found.caveats())
        Output(as_json).show(data, text_line(f"Erased the {what} of {found.root_id}.{rest}"), *caveats)

    with_installation(home, erase_command_documents if re.fullmatch(r"cmd_[0-9a-z]{26}", ref) else erase_artifact)


def _finish_erasure(at: Installation, done: ErasureResult, *, may_ask: bool) -> tuple[dict[str, object], str]:
    """Empty the write-ahead log. Return the report's data, and sentences about the copies that remain."""
    from execution.store.maintenance.diagnostics import truncate_wal
    from server.configuration import upgrade_copies
    from server.jobs.backups.status import describe_retention

    emptied, absent = not at.config.uses_postgresql and truncate_wal(at.config.database), ", ".join(done.absent)
    data = {"erased": True, "commands": list(done.commands), "log_emptied": emptied}
    rest = "" if emptied else " A copy remains in the write-ahead log until another process stops reading the database."
    if at.config.uses_postgresql:
        rest = " PostgreSQL keeps a copy until it reuses the disk space and the write-ahead log."
    rest += f" These missing archives may contain a copy. Restore them and erase again: {absent}." if absent else ""
    if retention := describe_retention(at.config):
        rest += f" {retention}"
    if may_ask and on_terminal():
        _offer_to_delete_copies(at.config.home)
    if copies := upgrade_copies.upgrade_copies(at.config.home):
        rest += f" {upgrade_copies.describe_copies(copies)} Delete them once you no longer need to go back."
    return {**data, "absent_archives": list(done.absent), "upgrade_copies": list(map(str, copies))}, rest


def _offer_to_delete_copies(home: Path) -> None:
    from server.configuration import upgrade_copies

    for copy in upgrade_copies.upgrade_copies(home):
        question = f"Erasure does not reach {copy}, with which you can go back to the release before an upgrade."
        with suppress(typer.Abort):  # the erasure is done, and must still be reported
            if typer.confirm(f"{question} Delete it?", default=False):
                upgrade_copies.delete_copy(copy)


def _confirm_erasure(what: str, confirmation: str, *, yes: bool, as_json: bool) -> None:
    if yes:
        return
    if as_json or not on_terminal():
        raise CommandFailed(
            "confirmation_needed",
            "Nothing was erased: the erasure was not confirmed.",
            "Add --yes to confirm.",
            ExitCode.USAGE,
        )
    if typer.prompt(f'Erasing {what} cannot be undone. Type "{confirmation}" to confirm') != confirmation:
        raise CommandFailed("not_confirmed", "Nothing was erased: the erasure was not confirmed.")


async def _resolve_reference(at: Installation, ref: str) -> str:
    """Resolve a reference to a SHA-256 hash."""
    from execution.store.commands import artifacts, given_files, uploads
    from server.gateway.request import BY_HASH

    if ref.startswith(BY_HASH):
        return ref.removeprefix(BY_HASH)
    if given := given_files.REFERENCE.fullmatch(ref):
        return given[1]
    name = ref.removeprefix(SCHEME)
    found = await at.store.read(lambda conn: artifacts.resolve_name(conn, name))
    if found is None and ref.startswith(uploads.PREFIX):
        return ref.removeprefix(uploads.PREFIX)
    if found is None:
        raise CommandFailed(
            ErrorCode.ARTIFACT_MISSING,
            f"Artifact {ref} was not found.",
            "Use the reference printed by `remit artifact put`.",
        )
    return found
