"""A mail's subject is read back exactly, by Python's two decoders and by one that follows RFC 2047 strictly."""

import base64
import quopri
import random
import re
from email import message_from_bytes, policy
from email.header import decode_header, make_header

import pytest

from adapters.notify.mail import encode_message
from tests.support.intents.built_in import SENDER, message

SEED = 12
SCRIPTS = {
    "Latin": "abcdefghijklmnopqrstuvwxyzAEéüßñ",
    "Cyrillic": "".join(map(chr, range(0x410, 0x450))),
    "Chinese": "".join(map(chr, range(0x4E00, 0x4F00))) + "\U00020bb7\u3002\u3000",
    "Arabic": "".join(map(chr, range(0x627, 0x63B))),
    "Devanagari": "".join(map(chr, range(0x905, 0x94E))),
}
OTHER_WORDS = ["2027", "Re:", "-", "(a)", '"b"', "a_b", "=?", "?=", "=?utf-8?q?a?=", "😀", "\xa0", "\u2028", "x" * 90]
ENCODED_WORD = re.compile(rb"=\?utf-8\?([bq])\?([^? ]*)\?=", re.IGNORECASE)


def random_subject(chance, letters):
    words = []
    for _ in range(chance.choice([1, 3, 8, 15, 60])):
        word = "".join(chance.choices(letters, k=chance.randint(1, 12)))
        words.append(chance.choice(OTHER_WORDS) if chance.random() < 0.15 else word)
        words.append(chance.choice([" "] * 12 + ["", "  ", "\t"]))
    return chance.choice([""] * 9 + [" "]) + "".join(words if chance.random() < 0.1 else words[:-1])


def strictly_decoded(raw):
    """Decode without the email package. Each encoded word must stand apart and hold whole characters."""
    folded = re.search(rb"(?m)^Subject:(.*\r\n(?:[ \t].*\r\n)*)", raw)[1]
    for line in (b"Subject:" + folded).splitlines():
        assert len(line) <= (76 if ENCODED_WORD.search(line) else 998)
    text = ""
    follows_encoded = False
    for space, word in re.findall(rb"([ \t]*)([^ \t]+)", folded.replace(b"\r\n", b"").strip(b" \t")):
        encoded = ENCODED_WORD.fullmatch(word)
        if not (encoded and follows_encoded):
            text += space.decode()
        if encoded and encoded[1].lower() == b"b":
            word = base64.b64decode(encoded[2], validate=True)
        elif encoded:
            word = quopri.decodestring(encoded[2], header=True)
        text += word.decode()
        follows_encoded = bool(encoded)
    return text


def readings(subject, recipient="ann@x.test"):
    raw = encode_message(message(subject=subject), SENDER, (recipient,))
    legacy = str(make_header(decode_header(message_from_bytes(raw)["Subject"])))
    return {str(message_from_bytes(raw, policy=policy.default)["Subject"]), legacy, strictly_decoded(raw)}


@pytest.mark.parametrize("script", SCRIPTS)
def test_random_subjects_are_read_back_exactly(script):
    chance = random.Random(f"{SEED} {script}")
    for number in range(200):
        subject = random_subject(chance, SCRIPTS[script])
        recipient = "ann@x.test" if number % 4 else "jürgen@x.test"
        assert readings(subject, recipient) == {subject}, f"seed {SEED}, subject {number}"


@pytest.mark.parametrize("subject", ["", " ", "word " * 30 + "end", "x" * 989, "x" * 990, "a  b"], ids=len)
def test_plain_subjects_of_any_length_are_read_back_exactly(subject):
    assert readings(subject) == {subject}
