"""A random value is a secret unless its place or its form explains it."""

import random
import string
import uuid

import pytest

from remit import Secrecy, judge_setting, judge_values, mask_credentials


def texts(size, alphabet, form="{}", count=5):
    chance = random.Random(size)
    return [form.format("".join(chance.choices(alphabet, k=size))) for _ in range(count)]


HEX = "0123456789abcdef"
LOWER = string.ascii_lowercase + string.digits
UPPER = string.ascii_uppercase + string.digits
MIXED = string.ascii_letters + string.digits
DIGESTS = texts(40, HEX)
UUIDS = [str(uuid.UUID(each, version=4)) for each in texts(32, HEX)]
PASSWORDS = ["Harborroad6294", "tiger-fox77", "Winter2024"]

# A name may be followed by the table's other columns. A star marks a key.
SECRETS = {
    "quarantine.qhash": texts(64, HEX),
    "repos.hash config_path": texts(52, string.ascii_uppercase + "234567", "{}===="),
    "users.page_token": texts(32, HEX),
    "session_stream.id* expire": texts(32, HEX),
    "playlists.url": texts(32, HEX, "https://music.example/play?ssid={}&song=7"),
    "invoices.hash": DIGESTS,
    "boards.wibble": texts(30, LOWER),
    "staff.second_step": texts(16, string.ascii_uppercase + "234567"),
    "photos.random_string": texts(20, HEX),
    "share_codes.hashed": texts(8, MIXED),
    "web_sessions_folder.c_id* c_value": texts(22, MIXED, "{}=="),
    "password_resets.id* user_id": UUIDS,
    "sessions.id* user_id expires_at": UUIDS,
    "shares.id* expires_at": texts(10, MIXED),
    "invitations.uuid id email": UUIDS,
    "oauth_devices.user_code": texts(8, "BCDFGHJKLMNPQRSTVWXZ"),
    "login_requests.code": texts(6, string.digits),
    "users.SecurityStamp": UUIDS,
    "users.actkey": texts(10, LOWER),
    "users.answer": ["Rex"],
    "users.export": texts(22, MIXED, "ann_data_{}.json.gz"),
    "subscribers.unsubscribe_id": UUIDS,
    "gift_cards.code": texts(12, UPPER),
    "webhooks.url": texts(24, LOWER, "https://chat.example/in/{}"),
    "user_mfa.spare": [" ".join(texts(12, LOWER))],
    "switches.community_rw": PASSWORDS,
    "networks.wpa_key": PASSWORDS,
    "kunden.kennwort": ["tulpe"],
    "rooms.adminpin": ["4821"],
    "gateways.field2": ["Maple!road42"],
}
ORDINARY = {
    "LinkPreset.id* name": texts(24, LOWER, "c{}"),
    "links_linkpreset.id* name": UUIDS,
    "presets.uuid id name": UUIDS,
    "links.preset_code": texts(6, string.digits),
    "possessions.value": ["a bicycle"],
    "jockeys.code": ["J-12"],
    "clicks.gclid": texts(80, MIXED, "Cj0KCQ{}_BwE"),
    "sessions.fbclid": texts(57, MIXED, "IwAR{}"),
    "leads.firstWbraid": texts(60, MIXED),
    "orders.id*": texts(21, MIXED + "-_"),
    "orders.warehouse*": DIGESTS,
    "orders.depot": [each.replace("-", "") for each in UUIDS],
    "orders.created_by": DIGESTS,
    "orders.public_id": texts(24, LOWER),
    "orders.intent": texts(24, MIXED, "pi_{}"),
    "orders.basket": texts(24, LOWER, "c{}"),
    "orders.ups": texts(16, UPPER, "1Z{}"),
    "orders.confirmation": texts(6, UPPER),
    "orders.bank": ["FR1420041010050500013M02606"],
    "products.code": texts(10, UPPER, "TS-{}"),
    "products.variation": ["iPhone15ProMax256GB", "GalaxyS24Ultra512GB"],
    "posts.slug": texts(8, HEX, "hello-world-{}"),
    "photos.original": texts(32, HEX, "{}.jpg"),
    "deploys.head_sha": DIGESTS,
    "deploys.layer": texts(64, HEX, "sha256:{}"),
    "sync_state.page_token": texts(32, HEX),
    "attachments.hash": DIGESTS,
    "rules.condition_hash condition": DIGESTS,
    "invitations.id* token": UUIDS,
    "invitations.team_id id": UUIDS,
    "invitations.state": ["pending", "accepted"],
    "chat_sessions.id* user_id": UUIDS,
    "document_shares.id* user_id": UUIDS,
    "sessions.browser": ["Firefox128", "Chrome131"],
    "training_sessions.course_code": ["MATH101", "PHYS202"],
    "grants.code": ["GR-2024-001", "GR-2024-002"],
    "oauth_clients.client_id": DIGESTS,
    "users.confirmed": ["2024-01-05", "2024-02-11"],
    "faqs.answer": ["Tomorrow"],
    "posts.community": UUIDS,
    "servers.auth": ["oauth2", "client_secret_post"],
}


def is_secret(description, values):
    name, *neighbours = description.split()
    table, column = name.rstrip("*").split(".")
    judgment = judge_values(column, values, container=table, is_key=name.endswith("*"), neighbours=neighbours)
    return judgment.secrecy is Secrecy.SECRET


def test_secrets_under_unusual_names_are_found():
    assert [name for name, values in SECRETS.items() if not is_secret(name, values)] == []


def test_identifiers_and_checksums_stay_readable():
    assert [name for name, values in ORDINARY.items() if is_secret(name, values)] == []


def test_the_name_of_a_setting_can_explain_its_value():
    secret = ["17", "akismet", "recaptcha.private", "cron_hash"]
    ordinary = ["instanceid", "deployed_commit", "css_hash", "recaptcha.public", "google_site_verification"]
    assert [name for name in secret + ordinary if judge_setting(name, DIGESTS[0]).secrecy is Secrecy.SECRET] == secret


@pytest.mark.parametrize("alphabet", [HEX, LOWER, MIXED])
def test_one_random_value_is_nearly_always_enough(alphabet):
    missed = [value for value in texts(30, alphabet, count=300) if not is_secret("boards.wibble", [value])]
    assert len(missed) <= 3


@pytest.mark.parametrize("form", ["https://id.example/device?user_code={}", "jdbc:oracle:thin:shop/{}@db:1521/shop"])
def test_a_short_secret_in_a_url_is_masked(form):
    assert "WDJB-4JHT" not in mask_credentials(form.format("WDJB-4JHT"))
