"""Everyday jobs on Word documents, through office-word-mcp-server. The files are the true store."""

import contextlib
import importlib
import itertools
import sys
from dataclasses import replace

from tests.faults.soak.other_systems.prose import paragraph
from tests.faults.soak.other_systems.trial import CheckedJob
from tests.support.pypi import installed
from tests.support.wrapping.jobs.checks import System

CLAUSE = "Invoices are due within thirty days of delivery to Lisbon."
ADDITION = "Late payments bear interest."
PRICES = (("Service", "Price"), ("Hosting", "91735"), ("Training", "48260"))
SECTIONS = 12
PARAGRAPHS_PER_SECTION = 5
CLAUSE_INDEX = SECTIONS * (PARAGRAPHS_PER_SECTION + 1) + 1


class Documents:
    """A target is the path of a contract of about eight pages. The jobs change its last page."""

    def __init__(self, folder, docx):
        self.folder = folder
        self.docx = docx
        self._numbers = itertools.count(1)

    def unused_path(self):
        return self.folder / f"contract{next(self._numbers)}.docx"

    def create(self):
        document = self.docx.Document()
        for section in range(1, SECTIONS + 1):
            document.add_heading(f"Section {section}")
            for number in range(PARAGRAPHS_PER_SECTION):
                document.add_paragraph(paragraph(f"{section}.{number}"))
        document.add_heading("Payment")
        document.add_paragraph(CLAUSE)
        document.add_heading("Prices")
        table = document.add_table(rows=0, cols=2)
        for row in PRICES:
            for cell, value in zip(table.add_row().cells, row, strict=True):
                cell.text = value
        path = self.unused_path()
        document.save(path)
        return path

    def state(self, path):
        """Return the paragraphs from the clause on, and then the table's cells. Bold text is between asterisks."""
        if not path.exists():
            return None
        document = self.docx.Document(path)
        paragraphs = document.paragraphs[CLAUSE_INDEX:]
        for table in document.tables:
            for row in table.rows:
                paragraphs.extend(cell.paragraphs[0] for cell in row.cells)
        return [_marked_text(each) for each in paragraphs]

    @contextlib.contextmanager
    def _editing(self, path):
        document = self.docx.Document(path)
        yield document
        document.save(path)

    def edit_clause(self, path):
        with self._editing(path) as document:
            document.paragraphs[CLAUSE_INDEX].add_run(" Refunds take thirty days too.")

    def shift_clause(self, path):
        with self._editing(path) as document:
            document.paragraphs[CLAUSE_INDEX].insert_paragraph_before("All prices include tax.")

    def edit_price(self, path):
        with self._editing(path) as document:
            document.tables[0].cell(1, 1).text = "95000"

    def job(self, name, tool, arguments, result):
        if "table_index" in arguments:
            edit = self.edit_price
        elif "paragraph_index" in arguments:
            edit = self.shift_clause
        else:
            edit = self.edit_clause
        return CheckedJob(
            name,
            create=self.create,
            state=self.state,
            named=".docx",
            calls=lambda path: [(tool, {"filename": str(path), **arguments})],
            is_done=lambda state: state == result,
            edit=edit,
            replaced="91735" if "table_index" in arguments else "delivery to Lisbon",
            meanwhile=lambda path: self.create(),
        )

    def jobs(self):
        def page(*payment, end=(), head=PRICES[0], price="91735"):
            return [*payment, "Prices", *end, *head, "Hosting", price, *PRICES[2]]

        clause = {"paragraph_index": CLAUSE_INDEX}
        term = {"find_text": "thirty days", "replace_text": "sixty days"}
        section = {"header_text": "Payment", "new_paragraphs": [ADDITION]}
        line = {"target_text": "Invoices are due", "line_text": ADDITION}
        heading = {"target_text": "Invoices are due", "header_title": "Terms", "position": "before"}
        items = {"target_text": "Invoices are due", "list_items": ["By transfer", "By card"]}
        bold = {**clause, "start_pos": 0, "end_pos": 8, "bold": True}
        price = {"table_index": 0, "row_index": 1, "col_index": 1, "text_content": "99000"}
        header = {"table_index": 0, "has_header_row": True}
        creation = self.job("create", "create_document", {"title": "Offer"}, [])
        return [
            self.job("replace a term", "search_and_replace", term, page(CLAUSE.replace("thirty", "sixty"))),
            self.job("rewrite a section", "replace_paragraph_block_below_header", section, page(ADDITION)),
            self.job("insert a paragraph", "insert_line_or_paragraph_near_text", line, page(CLAUSE, ADDITION)),
            self.job("insert a heading", "insert_header_near_text", heading, page("Terms", CLAUSE)),
            self.job("insert a list", "insert_numbered_list_near_text", items, page(CLAUSE, *items["list_items"])),
            self.job("append", "add_paragraph", {"text": ADDITION}, page(CLAUSE, end=[ADDITION])),
            self.job("make a word bold", "format_text", bold, page(CLAUSE.replace("Invoices", "*Invoices*"))),
            self.job("change a price", "format_table_cell_text", price, page(CLAUSE, price="99000")),
            self.job("format a table", "format_table", header, page(CLAUSE, head=("*Service*", "*Price*"))),
            self.job("delete a paragraph", "delete_paragraph", clause, page()),
            replace(creation, create=self.unused_path, is_creation=True),
        ]


def _marked_text(block):
    return "".join(f"*{run.text}*" if run.bold else run.text for run in block.runs)


@contextlib.contextmanager
def documents(folder, monkeypatch):
    python = installed(("office-word-mcp-server==1.1.11",))
    # The colleague uses the server's copy of python-docx, which is not one of Remit's dependencies.
    monkeypatch.setattr(sys, "path", [*sys.path, *map(str, python.parent.parent.glob("lib/*/site-packages"))])
    store = Documents(folder, importlib.import_module("docx"))
    command = ["env", "FASTMCP_CHECK_FOR_UPDATES=off", str(python.with_name("word_mcp_server"))]
    yield System(command=command, jobs=store.jobs())
