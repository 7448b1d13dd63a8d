"""Secrets are recognized by their name, format and randomness, and identifiers, prose and code stay readable."""

import base64
import hashlib
import json
import pickle
import random
import string
import uuid
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import BaseModel

from execution.intents.redaction import with_credential_masking
from execution.secrets import credentials
from remit import CREDENTIAL_MASK, Secrecy, compare, find_secrets, is_secret_name, judge_values, mask_credentials
from tests.support.credentials import KEY, PUBLIC_KEY


def texts(size, alphabet=string.ascii_letters + string.digits, form="{}"):
    chance = random.Random(size)
    return [form.format("".join(chance.choices(alphabet, k=size))) for _ in range(12)]


def hexes(size, form="{}"):
    return texts(size, "0123456789abcdef", form)


TOKEN = texts(32)[0]
UUIDS = [str(uuid.UUID(each)) for each in hexes(32)]
BCRYPT = texts(53, form="$2b$12${}")


def found(text, name=""):
    return [text[start:end] for start, end in find_secrets(text, name=name)]


@pytest.mark.parametrize(
    ("form", "secret"),
    [
        ("  Splunk_Token §\n  Port 8088", UUIDS[0]),
        ("  apikey §\n", hexes(32)[0]),
        ("  Shared_Key §\n", f"{TOKEN}=="),
        ("Header Authorization Basic §", "YWRtaW46aHVudGVyMg=="),
        ("SENTRY_DSN=https://§@o1.ingest.sentry.io/42", hexes(32)[0]),
        ("curl -sf -u admin:§ http://search/", "hunter22"),
        ("redis-cli -h cache -a § ping", "hunter22"),
        ("ALTER ROLE shop WITH PASSWORD '§';", "hunter22"),
        ("CREATE USER shop IDENTIFIED BY '§';", "hunter22"),
        ("define('DB_PASSWORD', '§');", "hunter22"),
        ('a:1:{s:7:"api_key";s:32:"§";}', TOKEN),
        ('O:5:"Reset":1:{s:5:"token";s:32:"§";}', TOKEN),
        ('<add key="SmtpPassword" value="§" />', "hunter22"),
        ("<name>fs.secret.key</name>\n<value>§</value>", TOKEN),
        ("args:\n  - --client-secret\n  - §\n", TOKEN),
        ("[mail]\npassword = §\nport = 25", "hunter22"),
        ('api_keys = ["§", "none"]', TOKEN),
        ("secrets:\n  system:\n    - §\nport: 80", hexes(32)[0]),
        ("  stats auth admin:§\n", "hunter22"),
        ("mc alias set store http://minio:9000 admin §", "hunter22"),
        ("encryption_salt: §\n", hexes(32)[0]),
        ("Cookie: lang=en; sid=§; theme=dark", TOKEN),
        ("https://discord.com/api/webhooks/1029384756102938/§", TOKEN),
        ("https://hooks.slack.com/services/§", f"T0AB12CD3/B0EF45GH6/{TOKEN[:24]}"),
        ("https://files.example.org/a.pdf?sv=2024&sig=§&sp=r", TOKEN),
        ("[('user', 'ann'), ('password', '§')]", "hunter22"),
        ("sent § today", f"syt_YW5u_{TOKEN[:20]}_1a2B3c"),
        ("sent § today", f"sb_secret_{TOKEN}"),
        ("https://app.example.org/magic-link/§", TOKEN),
        ("hub=§; HttpOnly; Path=/", TOKEN),
        ("lang=en; sessionid=§", hexes(32)[0]),
        ("\\x§", pickle.dumps({"user": "ann", "password": "tulip"}).hex()),
        ("state §", base64.b64encode(pickle.dumps([("password", "tulip")], 2)).decode()),
        ('[{title,<<"Staff">>},{password,<<"§">>}]', "hunter22"),
        ("<field var='secret'><value>§</value></field>", TOKEN),
        ("admin:§\n", BCRYPT[0]),
        ("stored as § today", f"pbkdf2_sha256$600000${TOKEN[:12]}${TOKEN}="),
        ("pushed with § today", f"ghp_{TOKEN}"),
    ],
)
def test_only_the_secret_is_found_also_inside_json(form, secret):
    text = form.replace("§", secret)
    assert (found(text), found(text, "config")) == ([secret], [secret])
    nested = json.dumps({"job": json.dumps({"text": f"é😀\n{text}"})})
    masked = mask_credentials(nested)
    assert json.loads(json.loads(masked)["job"])["text"] == f"é😀\n{form.replace('§', CREDENTIAL_MASK)}"
    assert found(masked) == []


@pytest.mark.parametrize(
    "text",
    [
        f"commit {hexes(40)[0]}\nimage: web@sha256:{hexes(64)[0]}\nchecksum/secret: {hexes(64)[1]}",
        json.dumps({"id": TOKEN, "nextPageToken": TOKEN, "uid": UUIDS[0], "customer": f"cus_{TOKEN[:14]}"}),
        json.dumps({"key": "SHOP-1024", "total_tokens": 12345, "token_type": "bearer", "secretName": "shop-tls"}),
        'Warning: secret "db-login" not found\nToken expired\nPassword changed.\n',
        "https://github.com/shop/react-hooks/commit/" + hexes(40)[0],
        "fastcgi_pass php:9000;\nprivate_key: /tls/key.pem\nprivateKey: tls.key\ncookie_secure: true",
        "ca.crt: " + base64.b64encode(PUBLIC_KEY.encode()).decode(),
        "[('password', 'Password'), ('token', 'API token')]",
        json.dumps({"season_pass": "gold", "image_pull_secret": "regcred"}),
        "Order PO-2024-000123 was sent to ann@example.org at 2024-01-05T10:00:00Z.",
    ],
)
def test_identifiers_and_messages_stay_readable(text):
    assert (found(text), found(text, "config")) == ([], [])


def test_source_code_and_translations_stay_readable_in_a_result():
    text = """
    def log_in(password: str, token: Token | None = None):
        token = read_token(path)
        self.password = password
        user, password = auth
        secret = os.environ["SECRET"]
        connect(user=user, password=settings.db_password, api_key=api_key)
        if token == expected_1: pass
    const options = { apiKey: process.env.API_KEY, password: form.password, "password": "Password" };
    """
    assert found(text) == []


def test_a_name_decides_about_a_whole_value():
    names = ("smtp_password", "config_encryption", "watchlisttoken", "anything", "client_id", "checksum")
    assert [bool(found(TOKEN, name)) for name in names] == [True, True, True, True, False, False]
    assert [found(value, "password") for value in ("", "true", "$(PASSWORD)", "/run/secrets/db")] == [[]] * 4


SECRET_COLUMNS = {
    "feeds.cookie": ["lang=en; login=ann"],
    "integrations.notify_url": texts(32, form="https://discord.com/api/webhooks/1029384756102938/{}"),
    "integrations.slack_link": texts(24, form="https://hooks.slack.com/services/T0AB12CD3/B0EF45GH6/{}"),
    "feeds.proxy": ["http://ann:hunter22@proxy:3128"],
    "acme_cache.data": [KEY, PUBLIC_KEY, PUBLIC_KEY],
    "cache.blob": ["\\x" + KEY.encode().hex()],
    "access_tokens.sha256": hexes(64),
    "submitters.slug": texts(14),
    "encrypted_configs.value": texts(40, form='{{"p":"{}","h":{{}}}}'),
    "llm_api_keys.extra_headers": hexes(32, f"{'0a1b' * 6}:{{}}"),
    "oc_api.key": texts(256),
    "oc_user.code": ["", "", *texts(40)[:1]],
    "oc_customer.code": ["", "", *texts(40)[:1]],
    "hosts.tls_psk": [],
    "interface_snmp.community": ["public"],
    "interface_snmp.authpassphrase": [],
    "interface_snmp.privpassphrase": [],
    "user.user_newpassword": [""],
    "uploads.session_id": texts(26, string.ascii_lowercase + string.digits),
    "filestore.data": [base64.b64encode(hashlib.shake_128(b"keyring").digest(600)).decode()],
    "server_variables.variable_value": ["latest", "server.jar", "20", TOKEN],
    "people.pw_field": BCRYPT,
    "users.registration_hash": hexes(32),
    "users.cookie_id": hexes(32),
    "users.twofa_key": ["JBSWYADPEHPKEPXO"],
    "users.magic_link": hexes(32, "https://app.example.org/m/{}"),
    "activity.session_idx": hexes(32),
    "user_feed.id": texts(50),
    "uploads.key": hexes(64),
    "people.login": BCRYPT,
}
ORDINARY_COLUMNS = {
    "job.job_token": hexes(32),
    "users.use_totp": ["0", "1"],
    "worker_locks.token": texts(6),
    "members.season_pass": ["gold"],
    "apps.image_pull_secret": ["regcred"],
    "files.s3_key": hexes(32, "uploads/2024/{}"),
    "users.avatar_key": hexes(32, "avatars/{}"),
    "storage_blobs.key": texts(28, string.ascii_lowercase + string.digits),
    "builds.commit": hexes(40),
    "images.digest": hexes(64, "sha256:{}"),
    "files.content_hash": hexes(64),
    "orders.idempotency_key": UUIDS,
    "orders.tracking": UUIDS,
    "page_views.session_id": UUIDS,
    "payments.charge": texts(24, form="ch_{}"),
    "coupons.code": ["SUMMER20", "X7K2P9QA"],
    "settings.key": ["smtp_password", "site.title"],
    "accounts.public_key": [PUBLIC_KEY],
    "posts.slug": ["how-we-ship-on-fridays-2024", "hello-world"],
    "classes.handler": ["SendWelcomeEmailNotificationJob"],
}


@pytest.mark.parametrize(("columns", "expected"), [(SECRET_COLUMNS, "secret"), (ORDINARY_COLUMNS, "ordinary")])
def test_a_column_is_judged_by_its_name_and_its_values(columns, expected):
    wrong = {}
    for name, values in columns.items():
        table, column = name.split(".")
        judgment = judge_values(column, values, container=table)
        if judgment.secrecy is not Secrecy(expected):
            wrong[name] = judgment
    assert wrong == {}


def test_keys_documents_and_settings_are_not_judged_secret_as_a_whole():
    assert judge_values("owner", texts(24), is_key=True).secrecy is Secrecy.ORDINARY
    assert judge_values("config", [json.dumps({"api_key": TOKEN})]).secrecy is Secrecy.UNSURE
    assert judge_values("value", ["My site", "20", f"ghp_{TOKEN}"], container="settings").secrecy is Secrecy.UNSURE


def test_a_name_alone_does_not_hide_a_column_that_an_earlier_setup_left_readable():
    assert [is_secret_name(name) for name in ("api_key", "tls_psk", "cookie")] == [True, False, False]


def test_a_comparison_that_was_signed_with_less_masking_still_matches():
    class Settings(BaseModel):
        pass

    def shown(settings, signed=None):
        context = SimpleNamespace(settings=settings, key="key", step="check", results={"check": signed})
        return compare(context, "DB_PASSWORD=hunter22\nWORKERS=2", "DB_PASSWORD=hunter22\nWORKERS=3")

    former, masking = shown(Settings()), with_credential_masking(Settings())
    assert shown(masking, former).data == former.data
    assert ("hunter22" in str(former.data), "hunter22" in str(shown(masking).data)) == (True, False)


PIECES = ["password", "token", "key", "=", ": ", '"', "'", "\\", "\n", " ", "://", ":", "@", "😀", "{", "a1", TOKEN]
TEXTS = st.lists(st.sampled_from(PIECES), max_size=10).map("".join)


@given(st.recursive(TEXTS | st.integers(), lambda each: st.lists(each) | st.dictionaries(TEXTS, each), max_leaves=5))
def test_masked_json_stays_valid(value):
    assert json.loads(mask_credentials(json.dumps({"password": value, "last": 1})))["last"] == 1


@pytest.mark.parametrize(
    "piece",
    [
        "key=",
        "key:",
        "key:[",
        "key:\n- ",
        "token ",
        'password="',
        "pass",
        "://a:",
        "://hook/",
        "$2a$",
        "cookie: a=",
        '"a",',
        "mysql -",
    ],
)
def test_a_long_repetitive_text_is_scanned(piece):
    """A pattern that takes quadratic time would not finish."""
    text = piece * (200_000 // len(piece))
    assert all(0 <= start < end <= len(text) for start, end in find_secrets(text, name="config"))


@pytest.mark.parametrize(
    ("text", "is_secret"),
    [
        ("https://pay.example/update?user=358&hash=9c48db6ecce9c1477b0174dc5c7bffe8", True),
        ("dlid=9c48db6ecce9c1477b0174dc5c7bffe8", True),
        ("https://git.example/compare?commit=9c48db6ecce9c1477b0174dc5c7bffe8", False),
        ("https://shop.example/?gclid=9c48db6ecce9c1477b0174dc5c7bffe8", False),
        ("https://shop.example/app.js?v=9c48db6ecce9c1477b0174dc5c7bffe8", False),
        ('community = "7hqzkjwrun"', True),
        ('community = "gardening"', False),
    ],
)
def test_signed_links_and_snmp_communities(text, is_secret):
    assert bool(find_secrets(text, name="details")) == is_secret


def test_a_random_id_is_secret_where_its_row_is_a_session_or_a_token():
    def secrecy(table, values):
        return judge_values("id", values, container=table, is_key=True).secrecy

    uuids = [str(uuid.uuid5(uuid.NAMESPACE_URL, text)) for text in texts(8)]
    for table in ("session_ids", "usersessions", "access_tokens", "team_invites"):
        assert (secrecy(table, texts(43, form="{}=")), secrecy(table, uuids)) == (Secrecy.SECRET, Secrecy.ORDINARY)
    assert secrecy("session_events", texts(32)) is Secrecy.ORDINARY


def test_a_personal_api_link_is_secret():
    assert judge_values("notes_api_link", texts(16, form="https://n.example/save/{}")).secrecy is Secrecy.SECRET
    assert judge_values("notes_api_link", ["https://n.example/documentation"]).secrecy is Secrecy.ORDINARY


def test_random_values_that_activate_or_invite_are_secret():
    digests = ["36b40e776fdd8c88635d2637e270d159", "57871dcb01c0749f5a55ba500f3108a4"]
    links = ["vnPMcC4PGha-9zwuOG4DH", "UMbhbjBn-zxoPQVpyImz7"]
    assert judge_values("activation", digests, container="users").secrecy is Secrecy.SECRET
    assert judge_values("activation", ["by email", "by an administrator"]).secrecy is Secrecy.ORDINARY
    assert judge_values("invitation_id", links, container="invitations").secrecy is Secrecy.SECRET
    assert judge_values("invitation_id", links, container="guests", is_key=True).secrecy is Secrecy.ORDINARY


@pytest.mark.parametrize(
    "diff",
    [
        " db:\n   password: |\n-    Tr0ub4dor-old\n+    Tr0ub4dor-new\n   host: db1\n",
        "-password: |\n-  Tr0ub4dor-old\n host: db1\n",
        "   password: >-\n     Tr0ub4dor-kept\n+    Tr0ub4dor-new\n+  host: db1\n",
    ],
)
def test_a_yaml_block_is_masked_in_a_diff(diff):
    masked = mask_credentials(diff)
    assert "Tr0ub4dor" not in masked
    assert "host: db1" in masked


def test_each_of_several_escaped_pickles_is_read():
    values = [pickle.dumps({"table": "orders"}), pickle.dumps({"password": "tulip"})]
    escaped = ["".join(chr(byte) if 0 < byte < 128 else f"\\{byte:03o}" for byte in value) for value in values]
    assert found("\n".join(escaped)) == escaped[1:]


def test_random_text_beside_logins_and_tokens_needs_an_explanation():
    def is_secret(name, values):
        table, column = name.split(".")
        return judge_values(column, values, container=table).secrecy is Secrecy.SECRET

    digests = ["36b40e776fdd8c88635d2637e270d159", "57871dcb01c0749f5a55ba500f3108a4"]
    secret = ["oauth_tokens.grant_reference", "bosh.sid", "users.calendar", "projects.share_hash"]
    ordinary = ["oauth_tokens.client_id", "ssh_keys.fingerprint", "users.avatar", "orders.reference"]
    assert [name for name in secret + ordinary if is_secret(name, digests)] == secret
    assert is_secret("teams.join_code", ["K7M2QX", "9PD4WA"])
    assert not is_secret("imports.validation_code", ["E10042"] * 5)
    assert find_secrets(json.dumps({"csrf": digests[0]}))


def test_a_password_is_found_under_a_name_that_was_folded_into_one_word():
    names = ("mpass", "dbpass", "ldappw", "bypass", "seasonpass")
    secret = [name for name in names if judge_values(name, ["Harborroad6294"]).secrecy is Secrecy.SECRET]
    assert secret == ["mpass", "dbpass", "ldappw"]
    assert is_secret_name("xmpp.socket.ssl.trustpass", is_setting=True)
    assert judge_values("password_change", ["on", "off"]).secrecy is Secrecy.ORDINARY


def test_a_secret_is_also_masked_where_it_is_a_key_or_in_a_stored_email():
    assert TOKEN not in mask_credentials(json.dumps({TOKEN: {"token": TOKEN}}))
    assert TOKEN not in mask_credentials(f"Open https://f.example/member.php?action=resetpassword&code={TOKEN} now")


def test_a_long_text_is_scanned_once_for_each_content_and_name(monkeypatch):
    scan = Mock(wraps=credentials._scanner())
    monkeypatch.setattr(credentials, "_scanner", lambda: scan)
    table = '"a","b",\r\n' * 4_000
    text = f"{table}token={TOKEN}\n"
    assert mask_credentials(text) == mask_credentials(text) == text.replace(TOKEN, CREDENTIAL_MASK)
    assert scan.call_count == 1
    assert find_secrets(text, name="password") == [(0, len(text))]
    assert find_secrets(text.replace(TOKEN, " " * len(TOKEN))) == []
