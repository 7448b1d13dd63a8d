"""Error messages for unusable key, token and secret files."""

import os
import shlex
from pathlib import Path
from typing import Final

from capabilities.errors import KeyFileCode, KeyFileError
from capabilities.keyfile import is_script

_KEY: Final = "Use an unencrypted Ed25519 key in PEM format, such as `remit init` creates."
_WORDS: Final = {
    KeyFileCode.UNREADABLE: ("cannot be read", "Check its owner and permissions with `ls -lL {path}`."),
    KeyFileCode.NOT_REGULAR: ("is not a regular file", "Give the path of a regular file."),
    KeyFileCode.FOREIGN_OWNER: (
        "belongs to another user",
        "Run `chown -h $USER {path}`, or mount the secret as root with mode 0440.",
    ),
    KeyFileCode.OPEN_PERMISSIONS: (
        "is open to others",
        "Run `chmod 600 {path}`, or mount the secret as root with mode 0440.",
    ),
    KeyFileCode.TOO_LARGE: ("is too large", "It must contain one key, token or secret and nothing else."),
    KeyFileCode.EXISTS: ("already exists", "Choose another file name. Remit does not overwrite it."),
    KeyFileCode.MALFORMED_KEY: ("does not contain a valid key", _KEY),
    KeyFileCode.UNSUPPORTED_KEY: ("contains an unsupported type of key", _KEY),
    KeyFileCode.MALFORMED_KEY_SET: ("is not a valid JWK set", "Copy keys/jwks.json from the issuer's home again."),
    KeyFileCode.PRIVATE_MEMBER: ("contains a private key", "Remove it from the set and run `remit keys rotate`."),
    KeyFileCode.DUPLICATE_KID: ("contains two keys with the same `kid`", "Remove one of them."),
    KeyFileCode.WEAK_KEY: ("contains an invalid or weak public key", "Replace it with a newly generated key."),
}


def describe_key_file_error(error: KeyFileError) -> tuple[str, str]:
    """Return the problem, as a sentence without its full stop, and the fix."""
    problem, fix = _WORDS[error.code]
    if error.code is KeyFileCode.UNREADABLE and not os.path.exists(error.path):
        problem, fix = "does not exist", "Create the file, or correct its path."
    elif error.field == "folder":
        problem, fix = "is in a directory that anyone can write to", "Run `chmod o-w` on that directory."
    elif is_script(Path(error.path)):
        fix = fix.replace("chmod 600", "chmod 700").replace("0440", "0550")
    return f"{error.path} {error.problem or problem}", fix.format(path=shlex.quote(error.path))
