"""Files, other calls of a wrapped server, and articles."""

import json

from tests.benchmarks.growth import inputs
from tests.support.connectors import call


def _new_file(watch, text):
    path = watch.folder / "notes" / f"{watch.new_name()}.txt"
    path.write_text(text)
    return str(path)


async def overwrite(watch, before, after):
    path = _new_file(watch, before)
    await watch.read("notes_read_text_file", path=path)
    await watch.write(watch.agent.propose("notes_write_file", {"path": path, "content": after}))


async def edit_prose(watch, count, separator):
    before = inputs.sentences(count)
    await overwrite(watch, separator.join(before), separator.join(inputs.edited(before, 7)))


async def rewrite_prose(watch, count):
    await overwrite(watch, "\n".join(inputs.sentences(count)), "\n".join(inputs.sentences(count, 1)))


async def overwrite_bits(watch, count):
    await overwrite(watch, *("\n".join(map(str, inputs.bits(count, seed))) for seed in (0, 1)))


async def overwrite_document(watch, before, after):
    await overwrite(watch, json.dumps(before), json.dumps(after))


async def replace_passages(watch, count):
    lines = inputs.sentences(10 * count)
    path = _new_file(watch, "\n".join(lines))
    edits = [{"oldText": line, "newText": line.upper()} for line in lines[::10]]
    await watch.write(watch.agent.propose("notes_edit_file", {"path": path, "edits": edits}))


async def plan_of_files(watch, count):
    calls = [call("notes_write_file", path=_new_file(watch, "Old.\n"), content="New.\n") for _ in range(count)]
    await watch.write(watch.agent.plan(*calls))


async def call_with(watch, value):
    arguments = {"path": watch.new_name(), "content": "A note.", "details": value}
    await watch.write(watch.agent.propose("files_write_file", arguments), undo=False)


async def read_document(watch, value):
    await watch.read("notes_read_text_file", path=_new_file(watch, json.dumps(value)))


async def _publish(watch, name, version, content):
    article = {"site": "blog", "article_id": name, "version": version, "title": name, "content": content}
    return await watch.agent.settled(await watch.agent.send("propose_publish", article))


async def article(watch, parts, separator="\n\n"):
    """Publish it, and then a version with changes throughout."""
    name = watch.new_name()
    await watch.write(_publish(watch, name, 1, separator.join(parts)), undo=False)
    await watch.write(_publish(watch, name, 2, separator.join(inputs.edited(parts, 3))), undo=False)


async def article_with_table(watch, rows, columns):
    cells = inputs.words(rows * columns)
    lines = [f"Row {row} | {' | '.join(cells[row * columns : (row + 1) * columns])}" for row in range(rows)]
    await article(watch, [f"{lines[0]}\n{'--- | ' * columns}---", *lines[1:]], "\n")


async def article_with_list(watch, items):
    await article(watch, [f"{word} ends here\n-" for word in ["The list", *inputs.words(items)]], " ")


JOBS = {
    "file, lines": (100, lambda watch, n: edit_prose(watch, n, "\n")),
    "file of one line, sentences": (100, lambda watch, n: edit_prose(watch, n, " ")),
    "rewritten file, lines": (100, rewrite_prose),
    "file of bits, lines": (150, overwrite_bits),
    "JSON file, items": (100, lambda watch, n: overwrite_document(watch, inputs.records(n), inputs.records(n, 1))),
    "JSON file, depth": (90, lambda watch, n: overwrite_document(watch, inputs.nested(n, 1), inputs.nested(n, 2))),
    "file edit, passages": (10, replace_passages),
    "plan of files, calls": (10, plan_of_files),
    "arguments, items": (100, lambda watch, n: call_with(watch, inputs.records(n))),
    "arguments, members": (200, lambda watch, n: call_with(watch, {f"key_{each}": each for each in range(n)})),
    "arguments, depth": (2, lambda watch, n: call_with(watch, inputs.nested(n, 1))),
    "wrapped read, items": (500, lambda watch, n: read_document(watch, inputs.records(n))),
    "article, paragraphs": (20, lambda watch, n: article(watch, inputs.paragraphs(n))),
    "article, sentences": (100, lambda watch, n: article(watch, inputs.sentences(n), " ")),
    "article's table, rows": (30, lambda watch, n: article_with_table(watch, n, 4)),
    "article's table, columns": (4, lambda watch, n: article_with_table(watch, 20, n)),
    "article's list, items": (60, article_with_list),
}
