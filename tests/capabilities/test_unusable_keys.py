"""A key, or a file that should hold one, is refused with its cause."""

import json
import os

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from capabilities import keyfile
from capabilities.client_keys import parse_client_key
from capabilities.errors import CredentialError, KeyFileCode, KeyFileError
from capabilities.jwks import KeySet, load_key_set, parse_key_set
from capabilities.keys import decode_operator_key, generate_signing_key, is_strong_ed25519, load_client_key
from tests.support.operators import key_of
from tests.system.security.forge import EC_KEY, b64, unb64

P384 = ec.derive_private_key(7, ec.SECP384R1())
NOT_TEXT = b"\x80\x00\xff"


def error_of(read, *arguments, **options):
    with pytest.raises(KeyFileError) as refused:
        read(*arguments, **options)
    return refused.value


def public_pem(key):
    return key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)


@pytest.fixture
def key_file(tmp_path):
    file = tmp_path / "key.pem"
    file.touch(mode=0o600)
    return file


@pytest.mark.parametrize(
    ("key", "encryption", "cause"),
    [
        (key_of("bot").private, BestAvailableEncryption(b"password"), "encrypted"),
        (P384, NoEncryption(), "neither"),
        (ed448.Ed448PrivateKey.generate(), NoEncryption(), "neither"),
    ],
)
def test_a_client_cannot_sign_with_an_encrypted_or_unsupported_key(key, encryption, cause):
    with pytest.raises(ValueError, match=cause):
        parse_client_key(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, encryption).decode())


@pytest.mark.parametrize(
    ("content", "code"),
    [
        (b"no key", KeyFileCode.MALFORMED_KEY),
        (public_pem(ed25519.Ed25519PublicKey.from_public_bytes(bytes(32))), KeyFileCode.WEAK_KEY),
        (public_pem(P384.public_key()), KeyFileCode.UNSUPPORTED_KEY),
    ],
    ids=["malformed", "weak", "unsupported"],
)
def test_a_clients_public_key_must_be_strong_and_supported(key_file, content, code):
    key_file.write_bytes(content)
    assert error_of(load_client_key, key_file, "bot").code is code


def test_an_operators_key_has_exactly_one_spelling():
    key = key_of("olivia").public_key()
    assert not is_strong_ed25519(key.public.public_bytes_raw() + b"\x00")
    with pytest.raises(ValueError, match="ed25519"):
        decode_operator_key("olivia", key.encode().replace("ed25519:", "rsa:"))


def test_a_key_id_cannot_be_a_path():
    with pytest.raises(ValueError, match="segment"):
        generate_signing_key("../other")


def test_a_file_that_is_not_text_holds_no_key_and_no_token(key_file):
    key_file.write_bytes(NOT_TEXT)
    assert error_of(keyfile.key_text, NOT_TEXT, key_file).code is KeyFileCode.MALFORMED_KEY
    assert error_of(load_key_set, key_file).code is KeyFileCode.MALFORMED_KEY_SET
    with pytest.raises(CredentialError):
        keyfile.read_token_file(key_file)


def test_a_broken_link_and_a_loop_of_links_are_told_apart(tmp_path):
    (tmp_path / "broken").symlink_to("nowhere")
    (tmp_path / "circle").symlink_to("circle")
    assert "nowhere" in error_of(keyfile.read_private_file, tmp_path / "broken").problem
    assert "is a loop" in error_of(keyfile.read_private_file, tmp_path / "circle").problem


def test_another_users_link_is_not_followed(key_file, tmp_path, monkeypatch):
    link = tmp_path / "link"
    link.symlink_to(key_file)
    assert keyfile.follow_links(link) == key_file
    if os.geteuid() == 0:
        os.lchown(link, 1234, -1)
    else:
        monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    assert error_of(keyfile.follow_links, link).code is KeyFileCode.FOREIGN_OWNER


@pytest.mark.parametrize(("owner", "is_mounted"), [(0, True), (1234, False)])
def test_only_roots_file_counts_as_a_mounted_secret(owner, is_mounted):
    assert keyfile.is_mounted_secret(os.stat_result((0o100440, 1, 1, 1, owner, 0, 0, 0, 0, 0))) is is_mounted


def test_a_file_that_becomes_a_link_after_its_check_is_not_read(key_file, tmp_path, monkeypatch):
    link = tmp_path / "link"
    link.symlink_to(key_file)
    monkeypatch.setattr(keyfile, "follow_links", lambda path: path)
    assert error_of(keyfile.read_private_file, link).code is KeyFileCode.UNREADABLE


def test_a_missing_folder_is_reported_as_an_error_of_the_key_file(tmp_path):
    file = tmp_path / "missing/key.pem"
    assert error_of(keyfile.create_private_file, file, b"key").code is KeyFileCode.UNREADABLE
    assert error_of(keyfile.read_public_file, file, bytes_max=10).code is KeyFileCode.UNREADABLE


@pytest.mark.parametrize("name", ["x", "y"])
def test_a_coordinate_of_a_p256_key_has_exactly_one_spelling(name):
    (key,) = json.loads(KeySet.of([EC_KEY.verification_key()]).encode())["keys"]
    for respelled in (b64(b"\x00" + unb64(key[name])), 7):
        text = json.dumps({"keys": [key | {name: respelled}]})
        assert error_of(parse_key_set, text.encode(), path="jwks.json").code is KeyFileCode.WEAK_KEY
