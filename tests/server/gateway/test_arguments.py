"""Tool arguments are closed and strict, and a refusal never repeats what came in."""

from typing import Any

import pytest

from execution.proposal import Proposal
from server.gateway.arguments import ProposePublish, QueryCommandStatus, input_schema, parse_arguments
from server.gateway.errors import GatewayRefused, Refusal
from server.gateway.request import Payload, publish_proposal, with_payload

GOOD: dict[str, Any] = {"article_id": "article-0028", "version": 1, "site": "blog", "title": "T", "content": "text"}
DIGEST = "0" * 64
CANARY = "canary-5d1f"


def refusal_of(**changes: Any) -> Refusal:
    with pytest.raises(GatewayRefused) as caught:
        parse_arguments(ProposePublish, GOOD | changes)
    return caught.value.refusal


@pytest.mark.behaviour("threat.39")
@pytest.mark.behaviour("threat.42")
@pytest.mark.behaviour("incident.77")
@pytest.mark.behaviour("incident.81")
@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"version": True}, "version"),
        ({"version": "true"}, "version"),
        ({"version": 1.5}, "version"),
        ({"version": 0}, "version"),
        ({"preview": "yes"}, "preview"),
        ({"preview": 1}, "preview"),
        ({"tags": "a, b"}, "tags"),
        ({"tags": "[" * 10_000}, "tags"),
        ({"tags": "[1]"}, "tags.0"),
        ({"version": ""}, "version"),
        ({"tags": [["a"]]}, "tags.0"),
        ({"content": ["a"]}, "content"),
        ({"content": {"a": 1}}, "content"),
        ({"structured_data": '{"a": 1, "a": 2}'}, "structured_data"),
        ({"structured_data": {"a": float("nan")}}, "structured_data"),
        ({"structured_data": {"a": "\ud800"}}, "structured_data"),
        ({"structured_data": {"a": "x" * 70_000}}, "structured_data"),
        ({"title": "\ud800"}, "title"),
        ({"title": "a\u202eb"}, "title"),
        ({"title": "a\nb"}, "title"),
        ({"title": "a\x00b"}, "title"),
        ({"title": "a\U000e0041"}, "title"),
        ({"title": ""}, "title"),
        ({"content": "a\x00b"}, "content"),
        ({"site": "../etc"}, "site"),
        ({"article_id": "Article 1"}, "article_id"),
        ({"article_id": "a\n"}, "article_id"),
        ({"slug": "a--b"}, "slug"),
        ({"notify": ["someone@example.org"]}, "notify.0"),
        ({"publish_at": "2026-12-01T09:00:00"}, "publish_at"),
        ({"publish_at": "tomorrow"}, "publish_at"),
        ({"repeat_of": "cmd_x"}, "repeat_of"),
        ({"payload_ref": "artifact://../x"}, "payload_ref"),
        ({"payload_ref": "artifact://%2e%2e/x"}, "payload_ref"),
        ({"payload_ref": "artifact:///etc/passwd"}, "payload_ref"),
        ({"payload_ref": "artifact://a/x\x00"}, "payload_ref"),
        ({"wait_seconds": 21}, "wait_seconds"),
        ({"wait_seconds": 10**400}, "wait_seconds"),
    ],
)
def test_invalid_or_ambiguous_values_are_refused(changes: dict[str, Any], field: str) -> None:
    assert refusal_of(**changes).field == field


def test_a_title_over_the_limit_names_limit_and_length() -> None:
    refusal = refusal_of(title="x" * 201)
    assert (refusal.code, refusal.limit, refusal.actual) == ("too_long", 200, 201)


def test_misspelt_argument_error_suggests_the_correct_name() -> None:
    refusal = refusal_of(titel="x")
    assert (refusal.code, refusal.field) == ("unknown_argument", "title")


@pytest.mark.parametrize(
    "changes",
    [{CANARY: 1}, {"title": CANARY + "\x00"}, {"site": CANARY + "!"}, {"version": CANARY}, {"slug": CANARY + "_"}],
)
def test_validation_errors_do_not_echo_the_input(changes: dict[str, Any]) -> None:
    assert CANARY not in repr(refusal_of(**changes))


@pytest.mark.behaviour("incident.81")
def test_deep_nesting_is_refused_before_anything_recurses() -> None:
    deep: dict[str, Any] = {}
    for _ in range(10_000):
        deep = {"a": deep}
    assert refusal_of(structured_data=deep).code == "invalid_argument"


def test_an_optional_argument_that_is_null_counts_as_absent() -> None:
    assert parse_arguments(ProposePublish, GOOD | {"slug": None, "tags": None}) == parse_arguments(ProposePublish, GOOD)


@pytest.mark.parametrize("model", [ProposePublish, QueryCommandStatus])
def test_schemas_are_flat_and_closed(model: type[ProposePublish] | type[QueryCommandStatus]) -> None:
    schema = input_schema(model)
    assert schema["additionalProperties"] is False
    for word in ("anyOf", "oneOf", "allOf", "$ref", "$defs"):
        assert word not in repr(schema)
    # Strict clients need null for the optional members inside these two.
    assert {name for name, part in schema["properties"].items() if "null" in repr(part)} <= {"replacements", "seo"}
    assert not any("null" in part["type"] for part in schema["properties"].values())
    assert all(part.get("description") for part in schema["properties"].values())


def normal_form(given: dict[str, Any]) -> Proposal:
    return with_payload(publish_proposal(parse_arguments(ProposePublish, given)), Payload(sha256=DIGEST, size=1))


@pytest.mark.behaviour("incident.24")
def test_equivalent_arguments_normalize_to_the_same_value() -> None:
    spelt = GOOD | {"content_format": "markdown", "wait_seconds": 0, "publish_at": "2026-12-01T10:00:00+01:00"}
    brief = GOOD | {"wait_seconds": 9, "publish_at": "2026-12-01T09:00:00Z"}
    forms = [normal_form(given).arguments for given in (spelt, brief)]
    assert forms[0] == forms[1]
    assert not {"wait_seconds", "preview", "repeat_of", "content"} & forms[0].keys()


@pytest.mark.parametrize(
    ("given", "code", "helps"),
    [
        ("2027-03-28T02:30:00[Europe/Berlin]", "time_does_not_exist", "2027-03-28T03:00:00+02:00[Europe/Berlin]"),
        ("2027-10-31T02:30:00[Europe/Berlin]", "time_is_ambiguous", "2027-10-31T02:30:00+01:00[Europe/Berlin]"),
        ("2027-10-31T02:30:00+05:00[Europe/Berlin]", "invalid_argument", "offset"),
        ("2027-10-31T02:30:00[Europe/Atlantis]", "invalid_argument", "time zone"),
        ("2027-10-31T02:30:00", "invalid_argument", "offset from UTC or its zone"),
    ],
)
def test_invalid_publish_at_is_rejected_with_a_suggested_fix(given: str, code: str, helps: str) -> None:
    refusal = refusal_of(publish_at=given)
    assert (refusal.code, refusal.field) == (code, "publish_at")
    assert helps in refusal.fix


def test_publish_at_with_a_time_zone_is_normalized_to_utc() -> None:
    local = parse_arguments(ProposePublish, GOOD | {"publish_at": "2027-10-31T02:30:00+01:00[Europe/Berlin]"})
    assert local.publish_at == "2027-10-31T01:30:00Z"


def test_composed_and_decomposed_titles_normalize_equally() -> None:
    first, second = (parse_arguments(ProposePublish, GOOD | {"title": title}).title for title in ("\u00e9", "e\u0301"))
    assert first == second


def test_inline_content_and_payload_ref_normalize_equally() -> None:
    by_name = {key: value for key, value in GOOD.items() if key != "content"} | {"payload_ref": "artifact://a/v1"}
    forms = [normal_form(given) for given in (GOOD, by_name)]
    assert forms[0].arguments == forms[1].arguments


@pytest.mark.parametrize(
    ("sent", "clean"),
    [
        ({"tags": ' ["soil", "\\u00e9"] ', "categories": "[]"}, {"tags": ["soil", "é"], "categories": []}),
        ({"structured_data": '{"rating": 4.5, "n": "1"}'}, {"structured_data": {"rating": 4.5, "n": "1"}}),
        ({"version": "7", "wait_seconds": "0"}, {"version": 7}),
        ({"version": 7.0}, {"version": 7}),
        ({"take_over": "True", "preview": "false"}, {"take_over": True}),
        ({"take_over": False, "notify": "null", "excerpt": " "}, {}),
        (dict.fromkeys(ProposePublish.model_fields.keys() - GOOD.keys(), ""), {}),
    ],
)
def test_client_argument_variants_normalize_to_the_canonical_form(sent, clean):
    assert normal_form(GOOD | sent) == normal_form(GOOD | clean)


@pytest.mark.parametrize("text", ["null", "1984", '["a"]', '"quoted"', "true"])
def test_text_that_looks_like_json_stays_text(text):
    parsed = parse_arguments(ProposePublish, GOOD | {"title": text, "content": text, "excerpt": text})
    assert parsed.title == parsed.content == parsed.excerpt == text


def test_default_arguments_add_nothing_to_stored_fingerprints():
    assert normal_form(GOOD).arguments == {"title": "T", "content_format": "markdown", "content_sha256": DIGEST}


def test_one_refusal_names_every_invalid_argument():
    fix = refusal_of(slug="A b", tags="a", version=None).fix
    assert all(f"`{name}`" in fix for name in ("slug", "tags", "version"))
