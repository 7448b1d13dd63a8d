"""Lint rules that ruff does not offer: function length, module names, broad handlers and ambient clocks."""

import ast
import re
from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath
from typing import Final

import pytest

from tests.repo.tree import PRODUCT, comments, dotted, functions, modules, nodes, text

pytestmark = pytest.mark.xdist_group("source")  # one process parses the source tree
NAMES_THAT_SAY_NOTHING: Final = frozenset({"utils", "util", "helpers", "helper", "common", "misc", "shared"})
BROAD: Final = frozenset({"Exception", "BaseException"})
# The only places that may catch everything, one handler each.
BROAD_HANDLERS: Final = {
    "execution/intents/user_code.py": "an intent's own code can raise anything, also in a thread",
    "execution/bus/network.py": "no error of a bus client may stop the process, which polls the journal instead",
    "execution/engine/performer.py": "an attempt turns into an event: whatever it raised, its outcome is unknown",
    "execution/store/drivers/reachability.py": "a thread hands whatever it raised to the task that waits for it",
    "server/intents/loading.py": "importing an intent runs its code; a failure becomes a configuration error",
    "adapters/database/connection/rounds.py": "like `await`, it hands whatever is thrown at it to its coroutine",
    "adapters/upstream/mcp_client.py": "the MCP SDK passes on whatever its transports raise",
    "server/endpoints/mcp_server.py": "a call turns into an answer: clients must not see internal errors",
    "server/console/failures.py": "a request turns into an error page with a reference to the log",
}
# Clock, randomness and ids enter here and are handed on.
AMBIENT: Final = re.compile(
    r"(datetime\.)?datetime\.(now|utcnow|today)|(datetime\.)?date\.today"
    r"|time\.(time|time_ns|monotonic|monotonic_ns|clock_gettime|clock_gettime_ns)"
    r"|random\.\w+|secrets\.\w+|uuid\.uuid[147]|os\.urandom"
)
AMBIENT_ALLOWED: Final = {
    "server/machine.py": "the real clock, IDs and randomness",
    "_remit/platform.py": "selects the clock that counts sleep",
    "adapters/wordpress/rest.py": "a cache-busting parameter; nothing depends on its value",
    "adapters/upkeep/client.py": "a cache-busting parameter; nothing depends on its value",
    "adapters/upstream/sign_ins.py": "when a token expires, which processes share through a file",
    "adapters/kubernetes/connection/client_credentials.py": "whether the token of a credential plugin has expired",
    "adapters/kubernetes/reads/logs.py": "whether a log reaches back as far as the requested period",
    "adapters/database/rows/timestamps.py": "whether an application's timestamp is in the future, like a deadline",
    "adapters/database/connection/client.py": "how long after its last write it looks for abandoned transactions",
    "adapters/database/postgresql/control.py": "a transaction's label, which no other process may choose too",
    "adapters/web/public_pages.py": "a parameter that leads past a cache; nothing depends on its value",
    "adapters/wordpress/public_site.py": "a cache-busting parameter; nothing depends on its value",
    "execution/store/drivers/pool.py": "how long a connection has been idle or awaited; no result depends on it",
    "server/configuration/secret_scripts.py": "the time limit of a real process, in a thread without a clock",
    "server/simulation/engine/": "a composition root of its own: chance is seeded, time is virtual",
    "server/simulation/sandbox/": "the sandbox stands for the world outside, which has clocks of its own",
}
SUPPRESSION: Final = re.compile(r"#\s*(noqa|type:\s*ignore|pragma:\s*no cover|nosec|mypy:)")
REASONED: Final = re.compile(
    r"#\s*(noqa: [A-Z0-9]+(, ?[A-Z0-9]+)*|type: ignore\[[a-z-]+(, ?[a-z-]+)*\])\s*\W?\s*\w.{7,}"
)


def test_no_module_has_a_generic_name() -> None:
    said = {path: set(PurePosixPath(path).with_suffix("").parts) for path in modules(*PRODUCT, "tests")}
    assert [path for path, parts in said.items() if parts & NAMES_THAT_SAY_NOTHING] == []


def raises_again(handler: ast.ExceptHandler) -> bool:
    last = handler.body[-1]
    return isinstance(last, ast.Raise) and last.exc is None


def broad_handlers(walked: Iterable[ast.AST]) -> Iterator[int]:
    """Lines of handlers that end what they catch, and catch everything: bare, `Exception`, `BaseException`.

    A handler that cleans up and raises again ends nothing.
    """
    for node in walked:
        if isinstance(node, ast.ExceptHandler) and not raises_again(node):
            caught = node.type.elts if isinstance(node.type, ast.Tuple) else [node.type]
            if any(kind is None or dotted(kind).removeprefix("builtins.") in BROAD for kind in caught):
                yield node.lineno
        elif isinstance(node, ast.Call) and dotted(node.func).endswith("suppress"):
            yield from (node.lineno for kind in node.args if dotted(kind) in BROAD)


def test_broad_exception_handlers_appear_only_in_allowed_modules() -> None:
    found = {path: list(broad_handlers(nodes(path))) for path in modules(*PRODUCT)}
    assert {path: lines for path, lines in found.items() if len(lines) != (path in BROAD_HANDLERS)} == {}


@pytest.mark.parametrize(
    "source",
    ["except:", "except Exception:", "except (ValueError, BaseException) as error:", "except builtins.Exception:"],
)
def test_every_form_of_broad_exception_handler_is_detected(source: str) -> None:
    assert list(broad_handlers(ast.walk(ast.parse(f"try:\n    pass\n{source}\n    pass")))) == [3]


def test_system_clock_and_randomness_are_used_only_in_allowed_modules() -> None:
    inner = [path for path in modules(*PRODUCT) if not path.startswith(tuple(AMBIENT_ALLOWED))]
    named = [(path, node) for path in inner for node in nodes(path) if isinstance(node, ast.Attribute)]
    assert [f"{path}:{node.lineno} {dotted(node)}" for path, node in named if AMBIENT.fullmatch(dotted(node))] == []


def test_each_suppressed_warning_carries_its_reason() -> None:
    candidates = [path for path in modules(*PRODUCT, "tests") if SUPPRESSION.search(text(path))]
    written = [(path, line, comment) for path in candidates for line, comment in comments(path)]
    suppressed = [found for found in written if SUPPRESSION.search(found[2])]
    assert [found for found in suppressed if not REASONED.search(found[2])] == []


def test_tests_do_not_sleep() -> None:
    tests = [path for path in modules("tests") if PurePosixPath(path).name.startswith("test_")]
    calls = [(path, node) for path in tests for node in nodes(path) if isinstance(node, ast.Call)]
    assert [f"{path}:{node.lineno}" for path, node in calls if dotted(node.func) == "time.sleep"] == []


def test_every_test_contains_an_assertion() -> None:
    tests = [(path, node) for path in modules("tests") for node in functions(path) if node.name.startswith("test_")]
    judges = {"pytest.raises", "pytest.fail"}
    silent = [
        f"{path}:{node.lineno}"
        for path, node in tests
        if not any(isinstance(part, ast.Assert) for part in ast.walk(node)) and not judges & set(called(node))
    ]
    assert silent == []


def called(tree: ast.AST) -> Iterator[str]:
    """What is called, in the order in which it stands."""
    calls = [node for node in ast.walk(tree) if isinstance(node, ast.Call)]
    yield from (dotted(node.func) or "" for node in sorted(calls, key=lambda node: (node.lineno, node.col_offset)))
