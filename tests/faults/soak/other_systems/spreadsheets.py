"""Everyday jobs on workbooks, through excel-mcp-server. The files are the true store."""

import contextlib
import importlib
import itertools
import sys

from tests.faults.soak.other_systems.trial import CheckedJob
from tests.support.pypi import installed
from tests.support.wrapping.jobs.checks import System

HEAD, RENT, POWER = ["Item", "Cost"], ["Rent", 91735], ["Power", 48260]
NOTE = "Ask the landlord"


class Workbooks:
    def __init__(self, folder, openpyxl):
        self.folder = folder
        self.openpyxl = openpyxl
        self._numbers = itertools.count(1)

    def create(self):
        name = f"budget{next(self._numbers)}.xlsx"
        book = self.openpyxl.Workbook()
        sheet = book.create_sheet("Costs")
        for row in (HEAD, RENT, POWER):
            sheet.append(row)
        sheet["A1"].comment = self.openpyxl.comments.Comment(NOTE, "Ann")
        book.save(self.folder / name)
        return name

    def state(self, name):
        """Return the rows and the note of each sheet but the first, which is empty."""
        sheets = self.openpyxl.load_workbook(self.folder / name).worksheets[1:]
        return {
            each.title: (list(map(list, each.values)), getattr(each["A1"].comment, "text", None)) for each in sheets
        }

    def edit(self, name, *, is_note):
        book = self.openpyxl.load_workbook(self.folder / name)
        if is_note:
            book["Costs"]["A1"].comment = self.openpyxl.comments.Comment("Paid already", "Ben")
        else:
            book["Costs"]["B2"] = 95000
        book.save(self.folder / name)

    def job(self, name, tool, arguments, result):
        is_note = tool.endswith("_note")
        return CheckedJob(
            name,
            create=self.create,
            state=self.state,
            named="",
            calls=lambda path: [(tool, {"path": path, "sheet": "Costs", **arguments})],
            is_done=lambda state: state == result,
            edit=lambda path: self.edit(path, is_note=is_note),
            replaced=NOTE if is_note else "91735",
        )

    def jobs(self):
        def costs(*rows, note=NOTE):
            return {"Costs": ([HEAD, *rows], note)}

        by_cost = {"range": "A1:B3", "sort_by": [{"column": "B"}], "has_header": True}
        return [
            self.job("write cells", "write_range", {"at": "B2", "rows": [[99000]]}, costs(["Rent", 99000], POWER)),
            self.job("clear cells", "clear_range", {"range": "B2"}, costs(["Rent", None], POWER)),
            self.job("sort", "sort_range", by_cost, costs(POWER, RENT)),
            self.job("delete a row", "delete_rows_or_columns", {"axis": "rows", "start": 2}, costs(POWER)),
            self.job("edit a note", "set_note", {"cell": "A1", "text": "Due"}, costs(RENT, POWER, note="Due")),
            self.job("delete a note", "delete_note", {"cell": "A1"}, costs(RENT, POWER, note=None)),
            self.job("delete a sheet", "delete_sheet", {}, {}),
        ]


@contextlib.contextmanager
def spreadsheets(folder, monkeypatch):
    python = installed(("excel-mcp-server==2.2.2",))
    # The colleague uses the server's copy of openpyxl, which is not one of Remit's dependencies.
    monkeypatch.setattr(sys, "path", [*sys.path, *map(str, python.parent.parent.glob("lib/*/site-packages"))])
    books = Workbooks(folder, importlib.import_module("openpyxl"))
    command = [str(python.with_name("excel-mcp-server")), "stdio", "--allow-dir", str(folder)]
    yield System(command=command, jobs=books.jobs())
