"""The error reference has the codes that the source uses, and no others."""

import ast
import re
import tomllib

import pytest

from tests.repo.error_codes import CodeFinder, is_member
from tests.repo.tree import PRODUCT, files, modules, nodes, text

pytestmark = pytest.mark.xdist_group("source")
FAKES_AND_DIAGNOSTICS = re.compile(r"simulat|/sandbox/|/demo/|/migrations/|^server/doctor/")
SELF_EXPLAINING_FINDINGS = {"Symptom", "FaultFinding", "notice_listing"}
LISTED_UNDER_FULL_NAMES = {"content_*", "not_utf8", "too_complex", "unclosed_html", "token_file_*"}
NEVER_SHOWN = {"command_changed", "no_result", "other_diff"}


@pytest.fixture(scope="module")
def used():
    """Where each code is used."""
    paths = [path for path in modules(*PRODUCT) if not FAKES_AND_DIAGNOSTICS.search(path)]
    finder = CodeFinder({path: nodes(path) for path in paths})
    return {
        code: f"{path}:{line}"
        for path in paths
        for code, line, receiver in finder.uses(path)
        if receiver not in SELF_EXPLAINING_FINDINGS
    }


def listed_codes():
    first_cells = re.findall(r"^\| (`.*?) \|", text("docs/reference/errors.md"), re.MULTILINE)
    return set(re.findall(r"[\w*]+", " ".join(first_cells)))


def test_the_reference_has_every_code_of_the_source(used):
    missing = used.keys() - listed_codes() - LISTED_UNDER_FULL_NAMES - NEVER_SHOWN
    places = "".join(f"\n{code} ({used[code]})" for code in sorted(missing))
    assert not missing, f"Explain these in docs/error_codes.toml, and run `make docs`:{places}"


def test_every_explained_code_is_still_in_the_source(used):
    sections = tomllib.loads(text("docs/error_codes.toml")).values()
    explained = {code for section in sections for key in section if key != "_intro" for code in key.split()}
    source = [node for path in modules(*PRODUCT) if path != "_remit/error_codes.py" for node in nodes(path)]
    literals = {node.value for node in source if isinstance(node, ast.Constant)}
    plugin = " ".join(text(path) for path in files() if path.startswith("adapters/wordpress/plugin/"))
    literals |= set(re.findall(r"new Refusal\('(\w+)'", plugin))
    members = {node.attr.lower() for node in source if is_member(node)}
    assert explained - used.keys() - literals - members == set()


ERRORS = """
SHARED = "shared"
class Rejected(Exception):
    def __init__(self, code, message): ...
class Conflict(Rejected): ...
"""


@pytest.mark.parametrize(
    ("source", "codes"),
    [
        ('Rejected("first", "text")', {"first"}),
        ('Conflict(SHARED, "text")', {"shared"}),
        ('Lost(code="first" if late else "second")', {"first", "second"}),
        ('draft.set(error_code=f"http_{status}")', {"http_*"}),
        ('NAMES = {404: "first"}\nRejected(NAMES.get(status, "second"), "text")', {"first", "second"}),
        ('class Late(Rejected):\n def __init__(self): super().__init__("first", "text")', {"first"}),
        ('class KeyCode(StrEnum):\n WEAK = "first"', {"first"}),
        ('def approver_refusal(): return "first"', {"first"}),
        ('facts = {"code": "first", "step": "text"}', {"first"}),
        ('Rejected(ErrorCode.FIRST, "text")', {"first"}),
        ('FIRST = ErrorCode.FIRST\nRejected(FIRST, "text")', {"first"}),
        ('ValueError("text")', set()),
    ],
)
def test_a_new_code_is_found(source, codes):
    sources = {"errors.py": ERRORS, "new.py": source}
    finder = CodeFinder({path: list(ast.walk(ast.parse(each))) for path, each in sources.items()})
    assert {code for code, _, _ in finder.uses("new.py")} == codes
