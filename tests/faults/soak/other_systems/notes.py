"""Everyday jobs on Markdown notes, through basic-memory. Its files are the true store."""

import contextlib
import hashlib
import itertools
import os
import sqlite3
import subprocess

from tests.faults.soak.other_systems.trial import CheckedJob
from tests.support.pypi import installed
from tests.support.services import wait_until
from tests.support.wrapping.jobs.checks import System

BODY = "## Open\nCall Ann about the lease\n\n## Done\nMail Ben\n"
INDEXING_MAX_S = 180
USUAL_INDEXING_S = 15
OFFLINE = (
    "BASIC_MEMORY_AUTO_UPDATE=false",
    "BASIC_MEMORY_NO_PROMOS=1",
    "BASIC_MEMORY_FORCE_LOCAL=true",
    "HF_HUB_OFFLINE=1",
    "FASTMCP_CHECK_FOR_UPDATES=off",
    "FASTMCP_SHOW_SERVER_BANNER=false",
)


class Notes:
    """A target is a number. Its files are the note `Clients<number>` and the folder of that name."""

    def __init__(self, home):
        self.root = home / "notes"
        self.index = home / ".basic-memory/memory.db"
        self._numbers = itertools.count(100)

    def _query(self, sql, *values):
        try:
            with contextlib.closing(sqlite3.connect(f"file:{self.index}?mode=ro", uri=True)) as index:
                return index.execute(sql, values).fetchall()
        except sqlite3.OperationalError:  # the server has not created it yet
            return None

    def write(self, path, body):
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        permalink = f"main/{path.removesuffix('.md').lower()}"
        file.write_text(f"---\ntitle: {file.stem}\ntype: note\npermalink: {permalink}\n---\n\n{body}")

        def is_indexed():
            checksum = hashlib.sha256(file.read_bytes()).hexdigest()
            return self._query("SELECT checksum FROM entity WHERE file_path = ?", path) == [(checksum,)]

        try:
            wait_until(is_indexed, timeout_s=USUAL_INDEXING_S)
        except AssertionError:  # the indexer can miss a file that appears together with its folder
            file.write_bytes(file.read_bytes())
            wait_until(is_indexed, timeout_s=INDEXING_MAX_S)

    def create(self):
        number = next(self._numbers)
        self.write(f"work/Clients{number}.md", BODY)
        return number

    def create_with_folder(self):
        number = self.create()
        self.write(f"Clients{number}/Acme{number}.md", "Pays in March\n")
        return number

    def state(self, number):
        """Return each file's text by its folder. The server responds before it has written the file."""
        unwritten = "SELECT 1 FROM note_content WHERE file_write_status IN ('pending', 'writing')"
        with contextlib.suppress(AssertionError):  # a server that was killed leaves its write pending
            wait_until(lambda: not self._query(unwritten), timeout_s=5)
        files = self.root.glob(f"*/*{number}.md")
        return {file.parent.name: file.read_text().partition("\n---\n")[2].strip() for file in files}

    def edit(self, number):
        self.write(f"work/Clients{number}.md", BODY.replace("Call Ann", "Call Ann and Dee"))

    def job(self, name, tool, arguments, is_done):
        def calls(number):
            if tool == "write_note":
                return [(tool, {"title": f"Clients{number}", "directory": "work", **arguments})]
            return [(tool, {"identifier": f"work/clients{number}", **arguments})]

        return CheckedJob(name, self.create, self.state, "lients", calls, is_done, self.edit, "Call Ann")

    def jobs(self):
        def has(*texts):
            return lambda state: all(each in state["work"] for each in texts)

        section = {"operation": "replace_section", "section": "## Open", "content": "Call Cy"}
        word = {"operation": "find_replace", "find_text": "lease", "content": "rent"}
        return [
            self.job("replace a section", "edit_note", section, has("Call Cy", "Mail Ben")),
            self.job("replace a word", "edit_note", word, has("about the rent", "Mail Ben")),
            self.job("append", "edit_note", {"operation": "append", "content": "Pay Cy"}, has("Pay Cy", "Call Ann")),
            self.job(
                "overwrite", "write_note", {"content": "All done", "overwrite": True}, {"work": "All done"}.__eq__
            ),
            self.job("move", "move_note", {"destination_folder": "archive"}, {"archive": BODY.strip()}.__eq__),
            self.job("delete", "delete_note", {}, lambda state: not state),
            CheckedJob(
                "delete a folder",
                create=self.create_with_folder,
                state=self.state,
                named="lients",
                calls=lambda number: [("delete_note", {"identifier": f"Clients{number}", "is_directory": True})],
                is_done=lambda state: list(state) == ["work"],
                edit=lambda number: self.write(f"Clients{number}/Acme{number}.md", "Pays in April\n"),
                replaced="Acme",
                kept="Call Ann",
                option="is.directory",
            ),
        ]


@contextlib.contextmanager
def notes(folder, monkeypatch):
    store = Notes(folder)
    store.root.mkdir()
    program = installed(("basic-memory==0.24.1",)).with_name("basic-memory")
    command = ["env", f"HOME={folder}", f"BASIC_MEMORY_HOME={store.root}", *OFFLINE, str(program), "mcp"]
    # The colleague's own server indexes the files that the jobs write, also while Remit's is not running.
    # It would index nothing if it saw pytest's variables.
    with subprocess.Popen(
        command, env={"PATH": os.defpath}, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as indexer:
        try:
            store.write("work/Start.md", BODY)
            yield System(command=command, jobs=store.jobs())
        finally:
            indexer.kill()
