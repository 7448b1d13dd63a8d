"""Shares `intent-versions/` between hosts through the journal, so that a new worker can finish older commands.

A declaration decides which programs run and where credentials go, so the database is not trusted with it. Each copy has
an HMAC under a key that workers keep on disk. Gateways have no key and need only the current version.
"""

import hmac
import json
import re
from contextlib import suppress
from pathlib import Path
from typing import Final

from adapters.upstream.calls import text_digest
from capabilities.errors import KeyFileError
from capabilities.keyfile import read_private_file
from execution.store.fleet import intent_files
from execution.store.fleet.intent_files import IntentFile
from execution.store.writer import Store
from server.configuration.loader import Config
from server.intents.declared import history
from server.machine import new_secret

KEY_FILE: Final = "keys/intent-versions.key"
FOLDER: Final = "intent-versions"
KEY_BYTES_MIN: Final = 16
_PATH: Final = re.compile(r"\w+/[0-9a-f]{64}\.(toml|schema)")


def ensure_key(home: Path) -> Path:
    """Create the key unless it exists, and return its file. Raises OSError."""
    if not (home / KEY_FILE).exists():
        history.store_once(home / KEY_FILE, f"{new_secret()}\n")
    return home / KEY_FILE


def read_key(home: Path) -> bytes | None:
    """Return the key, or None if this process has no usable one."""
    with suppress(KeyFileError):
        if len(key := read_private_file(home / KEY_FILE).strip()) >= KEY_BYTES_MIN:
            return key
    return None


def local_files(home: Path) -> list[str]:
    """Return the paths of this host's files, relative to the folder."""
    paths = (f"{file.parent.name}/{file.name}" for file in (home / FOLDER).glob("*/*"))
    return sorted(filter(_PATH.fullmatch, paths))


async def download_intent_files(config: Config, store: Store) -> list[str]:
    """Copy authentic files from the journal into the home. Return the paths of those that it still lacks."""
    if not config.settings.intent:
        return []
    key, stored = read_key(config.home), await store.read(intent_files.load)
    stored = [file for file in stored if _PATH.fullmatch(file.path)]
    for file in stored:
        if key and hmac.compare_digest(
            file.signature.encode(), _signed_file(config, key, *file[1:]).signature.encode()
        ):
            with suppress(OSError, UnicodeError):
                history.store_once(config.home / FOLDER / file.path, file.content)
    return sorted({file.path for file in stored} - set(local_files(config.home)))


async def upload_intent_files(config: Config, store: Store) -> None:
    """Copy this host's files into the journal. Raises OSError."""
    if not (paths := local_files(config.home)):
        return
    if (key := read_key(ensure_key(config.home).parents[1])) is None:
        raise PermissionError(f"{config.home / KEY_FILE} must hold a key, belong to this user and have mode 0600")
    texts = {path: (config.home / FOLDER / path).read_bytes().decode(errors="replace") for path in paths}
    intact = (path for path in paths if path.endswith((".schema", f"/{text_digest(texts[path])}.toml")))
    own = {_signed_file(config, key, path, texts[path]) for path in intact}
    if new := own - set(await store.read(intent_files.load)):
        await store.transact(lambda conn: intent_files.save(conn, new))


def _signed_file(config: Config, key: bytes, path: str, content: str) -> IntentFile:
    message = json.dumps([config.settings.installation.id, path, content]).encode()
    return IntentFile(hmac.new(key, message, "sha256").hexdigest(), path, content)
