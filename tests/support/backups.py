"""Sets up encrypted backups that a command carries away, and secrets that are scripts."""

import tomlkit
from pyrage import x25519


def set_backup(desk, **keys):
    document = tomlkit.parse(desk.settings.read_text())
    document.setdefault("backup", {})
    document["backup"].update(keys)
    desk.settings.write_text(tomlkit.dumps(document))


def new_identity(file):
    """Write a private key as `age-keygen` does, and return its recipient."""
    identity = x25519.Identity.generate()
    file.write_text(f"# public key: {identity.to_public()}\n{identity}\n")
    return str(identity.to_public())


def write_script(file, body):
    """Replace the file in one step, since it may be running."""
    draft = file.with_name(f"{file.name}.draft")
    draft.write_text(f"#!/bin/sh\n{body}\n")
    draft.chmod(0o700)
    draft.replace(file)
    return file


class Alerts(list):
    async def alert(self, alert):
        self.append(alert)

    @property
    def kinds(self):
        return [alert.kind for alert in self]
