"""Each parser of the token package refuses bad input itself, also where a later check would refuse it too."""

import base64
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from capabilities import jws, strict_json
from capabilities.details import RESOURCES_MAX, SCHEDULE_S_MAX, TABLE_CHARS_MAX, TABLES_MAX, parse_details
from capabilities.errors import CredentialCode, CredentialError, NoteCode, NoteError
from capabilities.grouped_details import GROUP_TYPE, expand_detail
from capabilities.keys import Algorithm
from capabilities.note import NOTE_BYTES_MAX, decode_note_key, generate_note_key, is_note_name, open_note, sign_note
from capabilities.passkeys import BATCH_MAX, SIGNATURE_CHARS_MAX
from capabilities.place_lists import LISTS_TYPE, expand_place_lists
from capabilities.reads import READ_TYPE
from capabilities.resources import covers, is_resource, matches
from capabilities.scope import WITHDRAW_ACTION, still_permits
from capabilities.token import check_times
from tests.server.console.passkeys import Device
from tests.support.console.signing import passkey_of
from tests.system.security.forge import (
    AUDIENCE,
    EC_KEY,
    KEYS,
    NOW_S,
    RESOURCE,
    claims,
    detail,
    token,
    verifier,
    with_details,
)

READ = {"type": READ_TYPE, "locations": [AUDIENCE], "resources": ["publish/blog/posts"]}


def code_of(parse, *arguments, **options):
    with pytest.raises(CredentialError) as refused:
        parse(*arguments, **options)
    return refused.value.code


@pytest.mark.parametrize(
    ("reads", "code"),
    [
        ([READ, READ | {"resources": ["publish/shop/posts"]}], CredentialCode.INVALID_DETAILS),
        ([{"type": READ_TYPE, "locations": [AUDIENCE]}], CredentialCode.INVALID_DETAILS),
        ([READ | {"limits": {}}], CredentialCode.UNKNOWN_DETAIL_MEMBER),
        ([READ | {"locations": ["https://other.example"]}], CredentialCode.WRONG_AUDIENCE),
        ([READ | {"resources": []}], CredentialCode.INVALID_DETAILS),
        ([READ | {"resources": ["publish/blog/posts", "publish/*"]}], CredentialCode.INVALID_DETAILS),
    ],
)
def test_a_token_with_an_invalid_permission_to_read_is_refused(reads, code):
    assert verifier().verify(with_details(detail(), READ), NOW_S).claims.reads == ("publish/blog/posts",)
    assert code_of(verifier().verify, with_details(detail(), *reads), NOW_S) is code


@pytest.mark.parametrize(
    "changes",
    [
        {"constraints": {"schedule_not_after": NOW_S + SCHEDULE_S_MAX}},
        {"constraints": {"schedule_not_after": NOW_S - 3600}},
        {"resources": [f"site/blog/a{number}" for number in range(RESOURCES_MAX + 1)]},
    ],
)
def test_a_token_beyond_the_limits_of_its_format_is_refused(changes):
    assert code_of(verifier().verify, with_details(detail(**changes)), NOW_S) is CredentialCode.INVALID_DETAILS


@pytest.mark.parametrize(
    "tables",
    ["ab", [], [f"t{n}" for n in range(TABLES_MAX + 1)], ["*"], [" a"], ["a\nb"], ["a" * (TABLE_CHARS_MAX + 1)]],
)
def test_a_limit_on_tables_must_list_plain_names(tables):
    def parse(listed):
        shop = detail(type="urn:remit:intent:shop:1", actions=["propose_shop"], constraints={"tables": listed})
        return parse_details([shop], location=AUDIENCE, custom=["shop"])

    assert parse(["orders"])[0].constraints.tables == ("orders",)
    assert code_of(parse, tables) is CredentialCode.INVALID_DETAILS


@pytest.mark.parametrize("intents", [["shop"], {"eu/*": "shop"}, {"eu/*": [7]}])
def test_grouped_details_must_map_patterns_to_lists_of_names(intents):
    assert code_of(expand_detail, {"type": GROUP_TYPE, "intents": intents}) is CredentialCode.INVALID_DETAILS


def test_lists_of_places_must_be_a_list_and_nothing_else():
    lists = {"type": LISTS_TYPE, "lists": ["blog shop"]}
    assert code_of(expand_place_lists, [lists | {"lists": "blog"}]) is CredentialCode.INVALID_DETAILS
    assert code_of(expand_place_lists, [lists | {"except": "shop"}]) is CredentialCode.UNKNOWN_DETAIL_MEMBER


def test_only_a_permission_to_publish_with_the_constraint_allows_unpublishing():
    def may_unpublish(**changes):
        return still_permits(json.dumps([detail(**changes)]), WITHDRAW_ACTION, (RESOURCE,))

    assert may_unpublish(constraints={"unpublish": True})
    assert not may_unpublish(constraints={"unpublish": 1})
    assert not may_unpublish(constraints=None)
    assert not may_unpublish(constraints={"unpublish": True}, actions=["propose_order"])


def test_a_wildcard_covers_no_malformed_name():
    assert not matches("site/blog/*", "site/blog/..")
    assert not covers("site/blog/*", "site/blog/..")
    assert not is_resource(7)


def test_json_is_refused_beyond_its_limits_on_size():
    with pytest.raises(strict_json.StrictJsonError, match="too large"):
        strict_json.loads(b"[1, 2]", bytes_max=5)
    with pytest.raises(strict_json.StrictJsonError, match="out of range"):
        strict_json.loads(b"9" * 81, allow_big_integers=True)


@pytest.mark.parametrize("signature", [b"\xff" * 64, bytes(63)], ids=["beyond the group's order", "too short"])
def test_a_signature_in_another_form_is_refused_even_if_the_library_accepts_it(monkeypatch, signature):
    monkeypatch.setattr(jws, "_decoder", lambda: SimpleNamespace(decode=lambda *given, **options: b""))
    assert code_of(jws.authenticate, token(sign=lambda message: signature), KEYS) is CredentialCode.BAD_SIGNATURE


def test_an_ecdsa_signature_verifies_only_in_its_canonical_form():
    low = EC_KEY.sign_low(b"text")
    high = low[:32] + (jws.P256_ORDER - int.from_bytes(low[32:])).to_bytes(32)
    assert jws.verify_signature(EC_KEY.verification_key(), b"text", low)
    assert not jws.verify_signature(EC_KEY.verification_key(), b"text", high)
    assert not jws.is_canonical_signature(Algorithm.ES256, bytes(32) + low[32:])


def test_a_genuine_passkey_signature_is_refused_if_it_is_oversized_or_respelled():
    device = Device(None)
    passkey = passkey_of(device)
    signature = device.sign(b"text")
    assert passkey.has_signed(b"text", signature)
    assert not passkey.has_signed(b"text", signature.split(".", 2)[2])
    assert not passkey.has_signed(b"text", signature + "=")
    assert not passkey.has_signed(b"text", device.sign(b"text", padding="x" * SIGNATURE_CHARS_MAX))
    assert not passkey.has_signed(b"text", device.sign(*[b"text"] * (BATCH_MAX + 1)))


def test_a_genuine_note_is_refused_if_it_is_oversized_or_respelled():
    key = generate_note_key("journal")
    note = sign_note(key, "text\n")
    for malformed in (note + "more", note.replace("— ", ""), sign_note(key, "x" * NOTE_BYTES_MAX + "\n")):
        with pytest.raises(NoteError) as refused:
            open_note(key.public_key(), malformed)
        assert refused.value.code is NoteCode.MALFORMED_NOTE


def test_a_note_key_needs_a_plain_name_and_its_own_algorithm():
    assert not any(map(is_note_name, ["é", "a\tb"]))
    key = generate_note_key("journal").public_key()
    for encoded in ("?", base64.b64encode(b"\x02" + key.public.public_bytes_raw()).decode()):
        with pytest.raises(NoteError):
            decode_note_key(f"journal+{key.key_id.hex()}+{encoded}")


def test_a_note_key_is_refused_for_its_name_or_its_weakness_although_its_id_matches():
    key = generate_note_key("journal").public_key()
    weak = Ed25519PublicKey.from_public_bytes(bytes(32))
    for invalid in (replace(key, name="two words"), replace(key, public=weak)):
        with pytest.raises(NoteError):
            decode_note_key(invalid.encode())


def test_an_old_token_has_expired_whatever_its_expiry_says():
    old = replace(verifier().verify(token(), NOW_S).claims, iat=NOW_S - 86_400)
    assert code_of(check_times, old, NOW_S) is CredentialCode.EXPIRED


def test_the_kind_of_a_principal_is_a_plain_name():
    assert code_of(verifier().verify, token(claims(sub="../agent:writer")), NOW_S) is CredentialCode.INVALID_CLAIM
