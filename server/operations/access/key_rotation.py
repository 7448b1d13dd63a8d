"""Rotates the token signing key without invalidating issued tokens.

A rotation creates a private key, adds its public key to the key set, logs the replacement in `rotations.jsonl`, and
updates `[issuer] key_file`. Each step is atomic, and a crash between steps leaves either the old or the new key
working. The old public key stays until all its tokens have expired. After that, the next rotation or `retire` removes
it and deletes the private key. Keys added by hand are never removed automatically.
"""

import json
import os
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from _remit import platform
from capabilities.jwks import KeySet, load_key_set, write_key_set
from capabilities.keyfile import PRIVATE_MODE, replace_file, sync_to_disk
from capabilities.keys import generate_signing_key, load_signing_key, next_kid, save_private_key
from capabilities.token import LIFETIME_S_MAX, SKEW_S
from server.configuration.editor import edited_config
from server.configuration.loader import CONFIG_NAME, Config, ConfigError, load_config

RELOAD_S: Final = 60
"""Time allowed for a new key set to be copied to gateways on other machines."""
OVERLAP_S: Final = LIFETIME_S_MAX + SKEW_S + RELOAD_S
ROTATIONS_NAME: Final = "rotations.jsonl"


class RotationRefused(Exception):
    """Nothing was changed. Codes: unknown_key, key_in_use, overlap_running."""

    def __init__(self, code: str, message: str, fix: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.fix = fix


@dataclass(frozen=True, slots=True, kw_only=True)
class KnownKey:
    """A key in the key set. `signs` marks the current signing key.

    `replaced_s` and `leaves_s` are the epoch seconds at which it was replaced and may be removed. Both are None unless
    a rotation replaced it.
    """

    kid: str
    algorithm: str
    signs: bool
    replaced_s: int | None
    leaves_s: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class RotationResult:
    """The result of a rotation. `pruned` lists the expired keys that were removed."""

    kid: str
    replaced: str
    leaves_s: int
    pruned: tuple[str, ...]
    key_file: Path


def known_keys(config: Config) -> tuple[KnownKey, ...]:
    """Return the public keys, signing key first. Raises KeyFileError."""
    keys, signing, replaced = load_key_set(_key_set_file(config)), signing_kid(config), _replacement_times(config)
    found = [
        KnownKey(
            kid=kid,
            algorithm=keys.by_kid[kid].algorithm.value,
            signs=kid == signing,
            replaced_s=None if kid == signing else replaced.get(kid),
            leaves_s=None if kid == signing or kid not in replaced else replaced[kid] + OVERLAP_S,
        )
        for kid in keys.kids
    ]
    return tuple(sorted(found, key=lambda key: not key.signs))


def key_set_digest(config: Config) -> str:
    """Return the digest of the key set on disk. Raises KeyFileError."""
    return load_key_set(_key_set_file(config)).digest


def logged_kids(config: Config) -> set[str]:
    """Return the ID of every key that a rotation created or replaced, including the keys that were removed since."""
    if config.settings.issuer is None:
        return set()
    return {str(row[field]) for row in _read_rotations(config) for field in ("kid", "replaces")}


def signing_kid(config: Config) -> str | None:
    """Return the ID of the key that signs new tokens, or None if this home issues none."""
    return None if config.settings.issuer is None else _key_file(config).stem


def rotate(home: Path, now_s: int, *, by: str, revoked: Collection[str] = ()) -> RotationResult:
    """Switch to a new signing key. On ConfigError or KeyFileError the old key stays in use.

    The journal knows a key only by its ID, so no ID is used twice. `revoked` has the IDs that the journal has revoked,
    which a restored home may not know.
    """
    with _lock_home(home) as config:
        old, folder = load_signing_key(_key_file(config)), _key_file(config).parent
        keys = load_key_set(_key_set_file(config))
        taken = {*keys.kids, *_kids_of_files(folder), *logged_kids(config), *revoked}
        kid = next_kid(config.settings.gateway.tenant, now_s, taken)
        new, file = generate_signing_key(kid), folder / f"{kid}.pem"
        edited = _with_key_file(config, file)
        save_private_key(new, file)
        pruned = _expired_kids(config, keys, now_s)
        kept = [key for key in keys.by_kid.values() if key.kid not in pruned]
        write_key_set(_key_set_file(config), KeySet.of([*kept, new.verification_key()]))
        _log_rotation(folder, {"at": now_s, "kid": kid, "replaces": old.kid, "by": by})
        replace_file(_config_file(config), edited, mode=_config_file(config).stat().st_mode & 0o777)
        _delete_private_keys(folder, pruned)
        return RotationResult(kid=kid, replaced=old.kid, leaves_s=now_s + OVERLAP_S, pruned=pruned, key_file=file)


def retire(home: Path, kid: str, now_s: int, *, at_once: bool) -> None:
    """Remove a key, which invalidates its tokens. Raises RotationRefused, KeyFileError.

    With `at_once`, remove it even if it may have unexpired tokens.
    """
    with _lock_home(home) as config:
        key = next((key for key in known_keys(config) if key.kid == kid), None)
        if key is None:
            raise RotationRefused(
                "unknown_key", f"There is no token signing key {kid}.", "Run `remit keys ls` to list the keys."
            )
        if key.signs:
            raise RotationRefused(
                "key_in_use", f"Key {kid} is the current signing key.", "Run `remit keys rotate` first."
            )
        if not at_once and (key.leaves_s is None or now_s < key.leaves_s):
            fix = "Wait until the time shown by `remit keys ls`, or add --now to invalidate those tokens immediately."
            raise RotationRefused("overlap_running", f"Tokens signed with key {kid} may still be in use.", fix)
        left = [found for found in load_key_set(_key_set_file(config)).by_kid.values() if found.kid != kid]
        write_key_set(_key_set_file(config), KeySet.of(left))
        _delete_private_keys(_key_file(config).parent, (kid,))


def _expired_kids(config: Config, keys: KeySet, now_s: int) -> tuple[str, ...]:
    signing = signing_kid(config)
    return tuple(
        kid
        for kid, replaced_s in sorted(_replacement_times(config).items())
        if kid in keys.kids and kid != signing and now_s >= replaced_s + OVERLAP_S
    )


def _replacement_times(config: Config) -> dict[str, int]:
    """When each key was last replaced, in epoch seconds."""
    return {str(row["replaces"]): int(row["at"]) for row in _read_rotations(config)}


def _read_rotations(config: Config) -> list[dict[str, Any]]:
    path = _key_file(config).parent / ROTATIONS_NAME
    if not path.exists():
        return []
    return [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]


def _log_rotation(folder: Path, row: dict[str, object]) -> None:
    path = folder / ROTATIONS_NAME
    descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, PRIVATE_MODE)
    with os.fdopen(descriptor, "a", encoding="utf-8") as file:
        file.write(json.dumps(row) + "\n")
        file.flush()
        platform.full_sync(file.fileno())
    sync_to_disk(folder)


def _with_key_file(config: Config, file: Path) -> bytes:
    """Return `remit.toml` with a new `issuer.key_file`."""
    name = str(file.relative_to(config.home) if file.is_relative_to(config.home) else file)
    return edited_config(_config_file(config), lambda document: document["issuer"].update(key_file=name))


def _delete_private_keys(folder: Path, kids: tuple[str, ...]) -> None:
    """Delete the private keys of keys removed from the set."""
    for kid in kids:
        (folder / f"{kid}.pem").unlink(missing_ok=True)


def _kids_of_files(folder: Path) -> set[str]:
    return {path.stem for path in folder.glob("*.pem")}


def _key_file(config: Config) -> Path:
    section = config.settings.issuer
    if section is None:
        fix = "Rotate keys on the machine that has the issuer key, or set [issuer] key_file in remit.toml."
        raise ConfigError(str(config.home), "this home has no issuer key", fix)
    return config.path(section.key_file)


def _key_set_file(config: Config) -> Path:
    return config.path(config.settings.gateway.jwks)


def _config_file(config: Config) -> Path:
    return (config.home / CONFIG_NAME).resolve()


@contextmanager
def _lock_home(home: Path) -> Iterator[Config]:
    """Lock the home and yield its current configuration. The lock is released if the process dies."""
    try:
        descriptor = os.open(home, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise ConfigError(
            str(home), error.strerror or "unreadable", "Pass a readable Remit home with --home."
        ) from None
    try:
        platform.lock_file(descriptor, wait=True)
        yield load_config(home)
    finally:
        os.close(descriptor)
