"""Work on whole columns gives what work on each row gives, in digests, pages and stored lists."""

import base64
import json
import zlib
from dataclasses import replace

import pytest

from adapters.database.preview.forecast import forecast
from adapters.database.preview.prediction import SetDigest, signature
from adapters.database.review.entry import Entries
from adapters.database.rows.changes import Overlay
from adapters.database.rows.masking import all_without_secrets, without_secrets
from adapters.database.tools import SqlStatement
from execution.core.calls.all_changes import pack
from execution.core.calls.refusals import MASK
from execution.intents.redaction import mask_secrets
from remit import CREDENTIAL_MASK, Change, ChangeAction
from tests.adapters.database.writing import Writer, hiding, numbers

ROWS = 120
PASSWORD = "x7k2m5zr3vb6nwt9"
PEOPLE = f"""
CREATE TABLE team (id integer PRIMARY KEY, name text);
CREATE TABLE person (
  id text PRIMARY KEY, name text, email text, "100%a" integer, note text, diary text, team_id integer REFERENCES team);
INSERT INTO team VALUES (1, 'Red'), (2, 'Blue');
{numbers(ROWS)} INSERT INTO person SELECT 'é"\\,''{{' || i, 'Ann ' || i, NULL, i, 'Some words', 'Private', 1 FROM n;
UPDATE person SET id = 'NULL', name = 'See https://ann:{PASSWORD}@example.com/' WHERE "100%a" = 61;
UPDATE person SET id = '', name = NULL, email = 'ann@example.com', note = '{{"a": 1, "b": 2}}' WHERE "100%a" = 62;
"""
STATEMENTS = (
    'UPDATE person SET "100%a" = nullif("100%a" + 1, 5)',
    "UPDATE person SET email = '%s', name = name || ' Lee'",
    "UPDATE person SET note = replace(note, '1', '3')",
    "UPDATE person SET email = CAST(random() AS text)",
    "UPDATE person SET team_id = 2",
    "UPDATE person SET diary = 'Erased'",
    "DELETE FROM person",
)


async def test_digests_masks_and_entries_equal_those_of_single_rows(db):
    writer = Writer(db, PEOPLE, mask_credentials=True, **hiding(db, "person.diary"))
    for sql in STATEMENTS:
        predicted = await forecast(writer.client, [SqlStatement(sql=sql, rows=ROWS)], Overlay(), for_page=True)
        (effect,) = predicted.effects
        digest = SetDigest()
        for change in effect.changes:
            digest.add(signature(change))
        assert effect.digest == digest.value, sql

        entries = Entries(predicted.labels, is_proposal=True)
        by_column = entries.of_all(all_without_secrets(predicted.dialect, effect.changes, ()))
        by_row = [entries.of(without_secrets(predicted.dialect, change)) for change in effect.changes]
        if "team_id" in sql:  # the list of all rows has the labels beside the values
            assert {(each.after["team_id"], *each.context.values()) for each in by_column} == {(2, "Red → Blue")}
            by_row = [replace(each, before={"team_id": 1}, after={"team_id": 2}) for each in by_row]
        assert list(map(repr, by_column)) == list(map(repr, by_row)), sql
        assert CREDENTIAL_MASK in repr(by_column), sql
        assert PASSWORD not in repr(by_column), sql


async def test_a_known_secret_is_masked_in_a_column_of_numbers(lite):
    writer = Writer(lite, PEOPLE, mask_credentials=True)
    statement = SqlStatement(sql='UPDATE person SET "100%a" = "100%a" + 483900', rows=ROWS)
    predicted = await forecast(writer.client, [statement], Overlay())
    predicted.catalog.secrets.add(["483920"])
    masked = all_without_secrets(predicted.dialect, predicted.effects[0].changes, ())
    assert sum(CREDENTIAL_MASK in repr(change.after) for change in masked) == 1


async def test_many_rows_with_awkward_keys_are_changed_twice_and_restored(db):
    writer = Writer(db, PEOPLE)
    proposed = await writer.round_trip((STATEMENTS[0], ROWS), (STATEMENTS[1], ROWS))
    assert proposed.result.data["updated"] == 2 * ROWS


@pytest.mark.parametrize("value", ["plain", "é", "\x7f", "\n", "x" * 1_000, "x" * 1_001], ids=range(6))
def test_the_stored_list_has_one_form(value):
    change = Change(kind="row", name="item 1", action=ChangeAction.CHANGE, before=value, after={"note": value})
    kept = value if len(value) <= 1_000 else f"{value[:1_000]}…"
    stored = zlib.decompress(base64.b64decode(pack([change], str))).decode()
    assert stored == json.dumps([["change", "row", "item 1", "", kept, {"note": kept}]])


@pytest.mark.parametrize("echo", ["SESAME-1234", "\N{LATIN SMALL LETTER LONG S}esame-1234"])
def test_a_secret_is_masked_in_any_case(echo):
    assert mask_secrets(f"Bad login {echo}.", ["Sesame-1234"]) == f"Bad login {MASK}."
