"""A value that a read has cut is not stored, and a page shows each change of a long text."""

import json

import pytest

from adapters.database.review.differences import json_difference, text_difference
from tests.adapters.database.writing import Writer, numbers
from tests.support.lossy_reads import fixed, prose

WHOLE = prose(21_951)
CUT = f"{fixed(WHOLE)[:10_000]}[cut]"


@pytest.fixture
def writer(lite):
    return Writer(
        lite, f"CREATE TABLE page (id integer PRIMARY KEY, body text); INSERT INTO page VALUES (1, '{WHOLE}')"
    )


@pytest.mark.parametrize(
    "sql",
    [
        f"UPDATE page SET body = '{CUT}'",
        f"UPDATE page SET body = '{CUT[:-3]}' || 'ut]' || ' One more sentence.'",
        f"INSERT INTO page VALUES (2, '{CUT}')",
        f"INSERT INTO page VALUES (1, '{CUT}') ON CONFLICT (id) DO UPDATE SET body = excluded.body",
    ],
    ids=["update", "computed", "copy", "upsert"],
)
async def test_a_cut_value_is_refused_with_the_advice_to_use_replace(writer, sql):
    error = await writer.refused(writer.propose(sql))
    assert (error.code, "replace(" in error.message) == ("cut_text", True)


async def test_a_cut_value_is_refused_in_a_row_that_a_large_change_does_not_sample(writer, lite):
    lite.sql(f"{numbers(20_001)} INSERT INTO page SELECT i + 1, 'a' FROM n")
    sql = f"UPDATE page SET body = CASE id WHEN 77 THEN '{CUT}' ELSE 'b' END WHERE id > 1"
    assert (await writer.refused(writer.propose((sql, 20_001)))).code == "cut_text"


async def test_the_mark_can_be_written_and_a_row_that_was_cut_earlier_can_be_edited_copied_and_repaired(writer, lite):
    await writer.run("UPDATE page SET body = replace(body, 'teh', '[cut]')")
    await writer.run("INSERT INTO page VALUES (2, 'The scene ends. [cut]')")
    lite.sql(f"UPDATE page SET body = '{CUT}' WHERE id = 1")
    await writer.run(f"UPDATE page SET body = '{CUT.replace('Fix', 'Mend')}' WHERE id = 1")
    await writer.run("INSERT INTO page SELECT 3, body FROM page WHERE id = 1")
    await writer.run(f"UPDATE page SET body = '{WHOLE}' WHERE id = 1")
    stored = [body for (body,) in lite.sql("SELECT body FROM page ORDER BY id")]
    assert stored == [WHOLE, "The scene ends. [cut]", CUT.replace("Fix", "Mend")]


async def test_a_change_past_the_shown_length_is_on_the_page(writer):
    edited = f"{fixed(WHOLE)[:15_000]} INSERTED {WHOLE[15_000:-3]}FINIS"
    (change,) = (await writer.propose(f"UPDATE page SET body = '{edited}'")).changes
    assert [word in str(change.after) for word in ("Fix the typo", "INSERTED", "FINIS")] == [True] * 3
    assert len(str(change.after)) < 1_000

    (change,) = (await writer.propose(f"UPDATE page SET body = '{CUT[:-5]}'")).changes
    assert list(change.before.values())[-1].endswith("END")


def test_each_of_many_changes_of_a_long_text_has_its_passage_also_inside_json():
    words = [f"word{number}" for number in range(6_000)]
    edited = [word.upper() if number % 100 == 50 else word for number, word in enumerate(words)]
    old, new = " ".join(words), " ".join(edited)
    in_json = json_difference("body", json.dumps({"text": old}), json.dumps({"text": new}))
    for found in (text_difference("body", old, new), in_json):
        assert [passage.count("WORD") for passage in found.after.values()] == [1] * 60
