"""Everyday jobs on an Obsidian vault, through mcpvault. Its files are the true store."""

import contextlib
import itertools

import yaml

from tests.faults.soak.other_systems.npm import npm_program
from tests.faults.soak.other_systems.prose import paragraph
from tests.faults.soak.other_systems.trial import CheckedJob
from tests.support.wrapping.jobs.checks import System

PROPERTIES = {"status": "negotiating", "owner": "Annika", "tags": ["client", "urgent", "lisbon"]}
MEETINGS = "\n\n".join(f"## Meeting {number}\n\n{paragraph(number)}" for number in range(1, 25))
BODY = f"# Acme\n\n{MEETINGS}\n\n## Open\n\n- [ ] Call Ann about the lease\n- [ ] Send [[Price list]] to Acme"
ADDITION = "- [ ] Book the venue"


class Vault:
    """A target is the file name of a note of about 8 KB, which starts in the folder `Clients`."""

    def __init__(self, root):
        self.root = root
        self._numbers = itertools.count(100)

    def write(self, name, body=BODY, **properties):
        file = self.root / "Clients" / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(f"---\n{yaml.safe_dump(PROPERTIES | properties)}---\n{body}\n")
        return name

    def unused_name(self):
        return f"Account{next(self._numbers)}.md"

    def create(self):
        return self.write(self.unused_name())

    def state(self, name):
        """Return the properties and the text of the note by its folder."""
        notes = {}
        for file in self.root.rglob(name):
            _, properties, body = file.read_text().split("---\n", 2)
            folder = file.relative_to(self.root).parts[0]
            notes[folder] = (yaml.safe_load(properties), body.strip())
        return notes

    def job(self, name, tool, arguments, result, *, replaced="about the lease", edit=None, is_creation=False):
        def calls(note):
            path = f"Clients/{note}"
            if tool == "move_note":
                return [(tool, {"oldPath": path, "newPath": f"Archive/{note}"})]
            if tool == "delete_note":
                return [(tool, {"path": path, "confirmPath": path, **arguments})]
            return [(tool, {"path": path, **arguments})]

        changes = edit or {"body": BODY.replace("the lease", "the lease and Acme's deposit")}
        return CheckedJob(
            name,
            create=self.unused_name if is_creation else self.create,
            state=self.state,
            named="Account",
            calls=calls,
            is_done=lambda state: state == result,
            edit=lambda note: self.write(note, **changes),
            replaced=replaced,
            meanwhile=lambda note: self.create(),
            is_creation=is_creation,
        )

    def jobs(self):
        def note(body=BODY, folder="Clients", **properties):
            return {folder: (PROPERTIES | properties, body)}

        def patch(name, old, new, **options):
            arguments = {"oldString": old, "newString": new, **options}
            return self.job(name, "patch_note", arguments, note(BODY.replace(old, new)))

        def retag(operation, tag, tags):
            arguments = {"operation": operation, "tags": [tag]}
            edit = {"tags": ["client", "urgent", "porto"]}
            return self.job(
                f"{operation} a tag", "manage_tags", arguments, note(tags=tags), replaced="lisbon", edit=edit
            )

        rewritten = {"content": MEETINGS, "frontmatter": PROPERTIES}
        return [
            self.job("rewrite", "write_note", rewritten, note(MEETINGS)),
            self.job("append", "write_note", {"content": ADDITION, "mode": "append"}, note(f"{BODY}\n{ADDITION}")),
            patch("tick a box", "- [ ] Call Ann", "- [x] Call Ann"),
            patch("replace a name", "Acme", "Apex", replaceAll=True),
            self.job(
                "set a property",
                "update_frontmatter",
                {"frontmatter": {"status": "signed"}},
                note(status="signed"),
                replaced="negotiating",
                edit={"status": "lost"},
            ),
            retag("add", "renewal", ["client", "urgent", "lisbon", "renewal"]),
            retag("remove", "urgent", ["client", "lisbon"]),
            self.job("archive", "move_note", {}, note(folder="Archive")),
            self.job("move to the trash", "delete_note", {"trashMode": "local"}, note(folder=".trash")),
            self.job("delete", "delete_note", {}, {}),
            self.job("create", "write_note", rewritten, note(MEETINGS), is_creation=True),
        ]


@contextlib.contextmanager
def vault(folder, monkeypatch):
    command = [npm_program("@bitbonsai/mcpvault", "0.16.0"), str(folder)]
    yield System(command=command, jobs=Vault(folder).jobs())
