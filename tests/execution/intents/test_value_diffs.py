"""How the diff of a JSON value is drawn, and the copy of a deleted one."""

import base64
import json
from types import SimpleNamespace

import pytest
from pydantic import BaseModel

from execution.core.calls.check_fields import DIFF_FIELD
from execution.core.calls.deleted_copies import unpack_copy
from execution.core.plans.same_finding import same_finding
from execution.intents.previews.compare import compare, own_result, plain_diff
from execution.intents.redaction import with_credential_masking

LONG = "".join(f"step {number} of the run book\n" for number in range(120))
SHORTER = LONG.replace("step 7 of the run book\n", "")
PASSWORD = "Xk29fjq0PzLm4w"


class Settings(BaseModel):
    pass


def context(**results):
    return SimpleNamespace(settings=with_credential_masking(Settings()), key="key", step="check", results=results)


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def changed_lines(old, new):
    lines = plain_diff(context(), old, new).data[DIFF_FIELD].split("\n")[2:]
    return [line[0] + line[1:].strip() for line in lines if line[0] in "+-"]


@pytest.mark.parametrize(
    ("holder", "label"),
    [
        (str, ""),
        (lambda text: {"body": text, "title": "Run book"}, '"body": │ '),
        (lambda text: {"pages": [{"text": text}]}, '"text": │ '),
        (lambda text: {"content_base64": encoded(text)}, '"content_base64": (base64) │ '),
        (lambda text: {"content": base64.encodebytes(text.encode()).decode()}, '"content": (base64) │ '),
        (lambda text: {"fields": json.dumps({"description": text})}, '"description": │ '),
        (lambda text: json.dumps({"text": text}, separators=(",", ":")), '"text": │ '),
    ],
)
def test_one_removed_line_is_one_line_of_the_diff(holder, label):
    assert changed_lines(holder(LONG), holder(SHORTER)) == [f"-{label}step 7 of the run book"]


def test_blank_lines_do_not_push_a_change_out_of_view():
    _, added = changed_lines({"body": "Hello"}, {"body": "Hello" + "\n" * 9_000 + "Pay me"})
    assert added.endswith("Pay me")


def test_a_list_shows_only_what_leaves_and_joins_it():
    assert changed_lines({"labels": ["bug", "urgent", "ui"]}, {"labels": ["urgent"]}) == ['-"bug"', '-"ui"']
    assert changed_lines(["bug"], ["bug", "ui"]) == ['+"ui"']


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (LONG, encoded(LONG)),
        (LONG, LONG.rstrip()),
        (LONG, LONG.replace("\n", "\r\n")),
        ("1", 1),
        (None, ""),
        (["a\nb", "c\nd"], ["a\nb\nc\nd"]),
        ({"text": LONG}, json.dumps({"text": LONG})),
        (json.dumps({"text": LONG}), json.dumps({"text": LONG}, separators=(",", ":"))),
    ],
    ids=range(8),
)
def test_the_layout_hides_no_difference(old, new):
    assert changed_lines({"value": old}, {"value": new})


def test_secrets_are_masked_in_decoded_text_and_in_the_copy():
    text = f"host = db\npassword = {PASSWORD}\nport = 5432\n"
    data = compare(context(), {"api_key": PASSWORD, "body": text, "content_base64": encoded(text)}, None).data
    copy = unpack_copy([data])
    assert "port = 5432" in copy["body"]
    assert PASSWORD not in data[DIFF_FIELD] + json.dumps(copy)
    assert encoded(text) not in data[DIFF_FIELD] + json.dumps(copy)


@pytest.mark.parametrize(
    ("proposed", "hunk"),
    [
        ({"body": "a"}, '@@ -1,3 +1,3 @@\n {\n-  "body": "a\\nb"\n+  "body": "a"\n }'),
        (None, '@@ -1,3 +0,0 @@\n-{\n-  "body": "a\\nb"\n-}'),
    ],
)
def test_a_diff_that_an_earlier_release_signed_still_holds(proposed, hunk):
    current = {"body": "a\nb"}
    fresh = compare(context(), current, proposed)
    signed = own_result(context(), {DIFF_FIELD: f"--- current\n+++ proposed\n{hunk}", "digest": fresh.data["digest"]})
    assert compare(context(check=signed), current, proposed) == signed
    assert compare(context(check=fresh), current, proposed) == fresh
    assert plain_diff(context(check=signed), current, proposed).data[DIFF_FIELD] == signed.data[DIFF_FIELD]
    assert same_finding(signed.receipt(), fresh.receipt())
    assert not same_finding(signed.receipt(), compare(context(), current, {"body": "c\nd"}).receipt())
