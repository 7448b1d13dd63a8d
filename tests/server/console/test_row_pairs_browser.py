"""Proposals that differ in one value, object or path have rows that a person can tell apart, on a phone too."""

import contextlib
import random
import sqlite3
import string
from dataclasses import dataclass

import pytest

from tests.support.connectors import call, connected, connector_home
from tests.support.console.browsing import BROWSER_MARKS, OVERFLOWS, SCREENS, WHOLE_ROWS, browsing, check_page
from tests.support.first_screens import sql
from tests.system.integration.plans.conftest import Notes
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = BROWSER_MARKS
STRING = {"type": "string"}
SEEN = """
function isInView(node, box) {
  for (let parent = node.parentElement; !parent.matches("li"); parent = parent.parentElement) {
    const style = getComputedStyle(parent);
    const edge = parent.getBoundingClientRect();
    const hasEllipsis = style.textOverflow === "ellipsis" && parent.scrollWidth > parent.clientWidth;
    if (style.overflowX === "hidden" && box.right > edge.right + 1 - (hasEllipsis ? 14 : 0)) return false;
    if (style.overflowY === "hidden" && box.top + box.height / 2 > edge.bottom) return false;
  }
  return box.width > 0;
}
function seenText(element) {
  const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
  const range = document.createRange();
  let seen = "";
  while (walker.nextNode()) {
    const node = walker.currentNode;
    for (let index = 0; index < node.length; index += 1) {
      range.setStart(node, index);
      range.setEnd(node, index + 1);
      if (isInView(node, range.getBoundingClientRect())) seen += node.data[index];
    }
    seen += " ";
  }
  return seen;
}
return Object.fromEntries([...document.querySelectorAll(".proposals > [data-id]")].map((row) => [
  row.dataset.id,
  [".r-head, .r-change", ".r-foot"].map((selector) =>
    [...row.querySelectorAll(selector)].map(seenText).join(" ").replace(/\\s+/g, " ").trim()),
]));
"""
"""The characters of each row that are on the screen: those of Remit's lines, and those of the last line."""
OPEN = "Open to see all"


@dataclass(frozen=True)
class Pair:
    """Two proposals, each a list of calls. Unless `may_need_opening`, there is room to show how they differ."""

    first: list
    second: list
    may_need_opening: bool = False


class Draw:
    """Draws pairs, and creates the rows and files that they change."""

    def __init__(self, seed, database, notes):
        self.random = random.Random(seed)
        self.database = database
        self.notes = notes

    def word(self, longest=12):
        return "".join(self.random.choices(string.ascii_lowercase, k=self.random.randint(4, longest)))

    def words(self, count):
        return [self.word() for _ in range(count)]

    def variants(self, parts, separator):
        """Return two texts that differ in one letter of one part."""
        index = self.random.randrange(len(parts))
        at = self.random.randrange(len(parts[index]))
        changed = [parts[index][:at] + letter + parts[index][at:] for letter in self.random.sample("mnwxz", 2)]
        return [separator.join([*parts[:index], each, *parts[index + 1 :]]) for each in changed]

    def client(self, name=None, text=""):
        name = name or " ".join(self.words(2)).title()
        return self.database.execute("INSERT INTO client VALUES (NULL, ?, 1000, ?)", [name, text]).lastrowid

    def file(self, name, content="retries: 3\n"):
        path = self.notes.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)
        return name

    def amount(self):
        keys = [self.client() for _ in range(self.random.randint(2, 3))]
        amounts = self.random.sample([5, 50, 500, -5, -500], 2)
        return Pair(*([transfer(keys, amount)] for amount in amounts))

    def amount_in_plan(self):
        payer, payee = self.client(), self.client()
        return Pair(*([add(one, -5), add(other, 5)] for one, other in ((payer, payee), (payee, payer))))

    def address(self):
        user, host = ".".join(self.words(2)), self.words(3)
        key = self.client(text=f"{user}@{'.'.join(host)}")
        return Pair(*([write_text(key, f"{user}@{each}")] for each in self.variants(host, ".")))

    def word_in_text(self):
        words = self.words(self.random.randint(8, 60))
        key = self.client(text=" ".join(words))
        return Pair(*([write_text(key, each)] for each in self.variants(words, " ")))

    def new_text(self):
        key = self.client(text="none")
        texts = self.variants(self.words(self.random.randint(8, 120)), " ")
        return Pair(*([write_text(key, each)] for each in texts), may_need_opening=True)

    def name(self):
        return Pair(*([add(self.client(each), 5)] for each in self.variants(self.words(4), " ")))

    def namesake(self):
        name = self.word().title()
        return Pair([add(self.client(name), 5)], [add(self.client(name), 5)])

    def one_of_many(self):
        keys = [self.client() for _ in range(7)]
        others = [[*keys[:5], last] for last in keys[5:]]
        return Pair(*([add_to_all(each)] for each in others), may_need_opening=True)

    def path(self):
        names = [self.file(f"{each}.md") for each in self.variants(self.words(self.random.randint(2, 6)), "/")]
        return Pair(*([self.notes.edit(name, "3", "4")] for name in names))

    def destination(self):
        parts = self.words(3)
        source = self.file("/".join(parts))
        targets = [self.file(f"{each}/index.md").replace("index", "moved") for each in self.variants(parts, "/")]
        return Pair(*([self.notes.move(source, target)] for target in targets))

    def file_in_plan(self):
        folder = "/".join(self.words(3))
        shared, *names = (self.file(f"{folder}/{each}.md") for each in self.words(3))
        return Pair(*([self.notes.edit(shared, "3", "5"), self.notes.edit(name, "3", "4")] for name in names))

    def deleted_row_in_plan(self):
        edit = self.notes.edit(self.file(f"{self.word()}.md"), "3", "4")
        deletions = [call("shop_sql", **sql(f"DELETE FROM client WHERE id = {self.client()}")) for _ in range(2)]
        return Pair(*([edit, each] for each in deletions))

    def indented_line(self):
        first, second = self.words(2)
        name = self.file(f"{self.word()}.yaml", f"top:\n  {first}: 1\n  {second}: 1\n")
        texts = (f"top:\n    {first}: 1\n  {second}: 1\n", f"top:\n  {first}: 1\n    {second}: 1\n")
        return Pair(*([self.notes.write(name, text)] for text in texts))

    def argument(self):
        urls = self.variants(self.words(self.random.randint(2, 9)), "/")
        return Pair(*([call("hooks_ping", url=f"https://example.org/{each}")] for each in urls))

    def one_argument_of_many(self):
        labels = dict(zip(self.words(12), self.words(12), strict=True))
        name = self.random.choice(list(labels))
        changed = [labels | {name: self.word()} for _ in range(2)]
        return Pair(*([call("hooks_ping", url="/", labels=each)] for each in changed), may_need_opening=True)

    def pairs(self):
        rows = [self.amount, self.amount_in_plan, self.address, self.word_in_text, self.new_text, self.name]
        files = [self.path, self.destination, self.file_in_plan, self.deleted_row_in_plan, self.indented_line]
        kinds = [*rows, self.namesake, self.one_of_many, *files, self.argument, self.one_argument_of_many]
        return [kind() for kind in self.random.sample(kinds, len(kinds))]


def update(assignment, keys):
    return call("shop_sql", **sql(f"UPDATE client SET {assignment} WHERE id IN ({str(keys)[1:-1]})", len(keys)))


def add(key, amount):
    return update(f"credit = credit + {amount}", [key])


def add_to_all(keys):
    return update("credit = credit + 5", keys)


def transfer(keys, amount):
    """The last client pays the amount to each of the others."""
    paid = amount * (len(keys) - 1)
    return update(f"credit = credit + CASE id WHEN {keys[-1]} THEN {-paid} ELSE {amount} END", keys)


def write_text(key, text):
    return update(f"contact = '{text}'", [key])


async def propose(agent, calls):
    if len(calls) > 1:
        status = await agent.plan(*calls)
    else:
        status = await agent.propose(calls[0]["tool"].removeprefix("propose_"), calls[0]["arguments"])
    assert status["state"] == "AWAITING_APPROVAL", status
    return status["command_id"]


@pytest.fixture
def database(tmp_path):
    with contextlib.closing(sqlite3.connect(tmp_path / "shop.db", isolation_level=None)) as shop:
        shop.execute("CREATE TABLE client (id INTEGER PRIMARY KEY, name TEXT, credit INTEGER, contact TEXT)")
        yield shop


@pytest.fixture
def notes(tmp_path):
    (tmp_path / "notes").mkdir()
    return Notes(tmp_path / "notes")


@pytest.fixture
async def desk(tmp_path, database, notes):
    home = connector_home(tmp_path / "home")
    assert (await home.asks("wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes")).code == 0
    await home.wrapped("files", command=notes.server)
    hooks = Upstream(tmp_path / "hooks", tool("ping", {"url": STRING, "labels": {"type": "object"}}))
    await home.wrapped("hooks", command=hooks.command)
    return home


@pytest.mark.parametrize("seed", range(3))
async def test_rows_differ_or_say_that_they_must_be_opened(desk, database, notes, window, authenticator, seed):
    pairs = Draw(seed, database, notes).pairs()
    async with connected(desk, "--open", "50") as agent:
        proposed = [(await propose(agent, pair.first), await propose(agent, pair.second)) for pair in pairs]
    async with browsing(desk, window) as url:
        for width, height, count in SCREENS:
            await window.resize(width, height)
            await window.open(url)
            await check_page(window, f"pairs-{seed}", ".proposals")
            seen = await window.run(SEEN)
            for pair, command_ids in zip(pairs, proposed, strict=True):
                (first, first_foot), (second, second_foot) = (seen[each] for each in command_ids)
                must_be_opened = pair.may_need_opening and OPEN in first_foot and OPEN in second_foot
                assert first != second or must_be_opened, (width, pair)
            assert await window.run(WHOLE_ROWS) >= count
            assert not await window.run(OVERFLOWS)


async def test_a_row_says_that_it_must_be_opened_only_if_it_hides_something(
    desk, database, notes, window, authenticator
):
    draw = Draw(0, database, notes)
    ann, ben, cleo = (draw.client(name) for name in ("Ann Lee", "Ben Cho", "Cleo Ray"))
    lee = draw.client("Lee", "lee.from.the.accounts.department@example.com")
    names = [draw.file(f"site/docs/handbook/{name}.md") for name in ("leave", "pay")]
    async with connected(desk) as agent:
        paid = await propose(agent, [transfer([ann, ben, cleo], 5)])
        moved = await propose(agent, [write_text(lee, "lee.from.the.accounts.department@example.org")])
        written = await propose(agent, [write_text(ann, "Call back. " * 30)])
        edited = await propose(agent, [notes.edit(name, "3", "4") for name in names])
    async with browsing(desk, window) as url:
        for width, height, _ in SCREENS:
            await window.resize(width, height)
            await window.open(url)
            await check_page(window, "values", ".proposals")
            seen = await window.run(SEEN)
            assert "Ann Lee credit 1000 → 1005 Ben Cho credit 1000 → 1005 Cleo Ray credit 1000 → 990" in seen[paid][0]
            assert "example.com → " in seen[moved][0]
            assert "example.org" in seen[moved][0]
            assert "leave.md, pay.md" in seen[edited][0]
            assert [OPEN in seen[each][1] for each in (paid, moved, written)] == [False, False, True]
