"""What stays out by default: columns that look secret, their copies, and those that appear after setup."""

import pytest

from adapters.database.privacy.secret_names import looks_secret
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import Writer
from tests.support.connectors import connector_home
from tests.support.database.reads import query, refusal

SECRET = """
api_keys.key authtoken_token.key otp_totp_totpdevice.key user_second_factors.data organizations.hmac_key
session.sess_id session.vars sessions.sess_data sessions.sessionid
session_activations.session_id django_session.session_data user_api_keys.key_hash mfa_authenticator.data
users.otp_backup_codes users.remember_digest ci_variables.value oauth2_provider_grant.code flow_state.auth_code
User.twoFactorBackupCodes integrations.encrypted_properties users.tokens logins.otp:integer refresh_tokens.parent
"""
READABLE = """
users.otp_required_for_login:boolean users.password_automatically_set:bool calls.token_count:integer
calls.prompt_tokens:integer users.reset_password_sent_at:timestamp api_keys.name api_keys.id:bigint settings.key
api_keys.token_id orders.idempotency_key accounts.public_key page_views.session_id keywords.value coupons.code
templates.vars users.password_strength:enum sessions.id:uuid users.secret_expires:datetime ci_variables.key
"""


@pytest.mark.parametrize(("names", "expected"), [(SECRET, True), (READABLE, False)], ids=["secret", "readable"])
def test_the_table_and_the_type_count_too(names, expected):
    for entry in names.split():
        name, _, type_name = entry.partition(":")
        table, column = name.split(".")
        assert looks_secret(column, table, {column: type_name or "text"}) is expected, entry


def test_the_id_of_a_login_session_is_secret_unless_it_has_a_token():
    assert looks_secret("id", "sessions", {"id": "text", "expires_at": "date"})
    assert not looks_secret("id", "sessions", {"id": "text", "expires_at": "date", "token": "text"})
    assert not looks_secret("id", "sessions", {"id": "text", "speaker": "text"})


async def left_out(db, home, name):
    done = await wrapped(connector_home(home), db, "--leave-out", name)
    return {entry.partition(".")[2] for entry in done["leave_out"]}


@on_all_databases
async def test_copies_of_a_left_out_column_are_left_out(db, tmp_path):
    db.sql(
        """
        CREATE TABLE staff (id integer PRIMARY KEY, name text, password_hash text, ssn text UNIQUE,
          last_digits text GENERATED ALWAYS AS (substr(ssn, 6)) STORED);
        CREATE TABLE payslip (id integer, person text REFERENCES staff (ssn));
        CREATE TABLE staff_history (id integer, name text, ssn text);
        CREATE TABLE versions (item_type text, object text);
        CREATE TABLE journal (id integer, action text, at timestamp, saved text);
        CREATE TABLE feed (line text)"""
    )
    if db.is_sqlite:
        db.sql(
            """
            CREATE TRIGGER a AFTER UPDATE ON staff BEGIN
              INSERT INTO "journal" (id, action, saved) VALUES (NEW.id, 'U', json_array(OLD."password_hash")); END;
            CREATE TRIGGER b AFTER UPDATE ON staff WHEN NEW.ssn <> OLD.ssn BEGIN
              INSERT INTO feed VALUES (NEW.name); END"""
        )
    elif db.is_mysql:
        db.sql(
            """
            CREATE TRIGGER a AFTER UPDATE ON staff FOR EACH ROW
              INSERT INTO `journal` (id, action, saved) VALUES (NEW.id, 'U', json_array(OLD.`password_hash`));
            CREATE TRIGGER b AFTER UPDATE ON staff FOR EACH ROW
              IF NEW.ssn <> OLD.ssn THEN INSERT INTO feed VALUES (NEW.name); END IF"""
        )
    else:
        db.sql(
            """
            CREATE FUNCTION a() RETURNS trigger LANGUAGE plpgsql AS
              'BEGIN INSERT INTO journal VALUES (NEW.id, TG_OP, now(), to_jsonb(NEW)); RETURN NEW; END';
            CREATE FUNCTION b() RETURNS trigger LANGUAGE plpgsql AS
              'BEGIN IF NEW.ssn <> OLD.ssn THEN INSERT INTO feed VALUES (NEW.name); END IF; RETURN NEW; END';
            CREATE TRIGGER a AFTER UPDATE ON staff FOR EACH ROW EXECUTE FUNCTION a();
            CREATE TRIGGER b AFTER UPDATE ON staff FOR EACH ROW EXECUTE FUNCTION b()"""
        )
    chosen = {"staff.password_hash", "staff.ssn"}
    copies = {"staff.last_digits", "payslip.person", "staff_history.ssn", "versions.object", "journal.saved"}
    assert await left_out(db, tmp_path / "home", "staff.ssn") == chosen | copies


@on_all_databases
async def test_a_secret_column_that_appears_or_is_renamed_after_setup_is_not_read(db):
    db.sql(
        """
        CREATE TABLE orders (id integer PRIMARY KEY, note text); CREATE TABLE items (id integer, api_key text);
        CREATE VIEW notes AS SELECT note AS remark FROM orders; CREATE VIEW ids AS SELECT id FROM orders;
        INSERT INTO orders VALUES (1, 'hidden-value'); INSERT INTO items VALUES (1, 'included')"""
    )
    if db.is_postgresql:
        db.sql("CREATE VIEW whole AS SELECT to_jsonb(o) FROM orders o")
    client = db.connect(include=[f"{db.schema}.items.api_key"])
    assert (await query(client, "SELECT * FROM notes"))["rows"] == [["hidden-value"]]
    db.sql("ALTER TABLE orders RENAME COLUMN note TO api_key; ALTER TABLE orders ADD token_count integer")
    db.sql("ALTER TABLE orders ADD password text DEFAULT 'hidden-value'")
    refused = [
        "SELECT password FROM orders",
        "SELECT * FROM orders",
        "SELECT * FROM (SELECT 1) AS one, orders",
        "SELECT count(*) FROM orders o JOIN items ON o.api_key LIKE 'h%'",
        "SELECT max(o.api_key) FROM orders o",
        "SELECT 1 FROM orders JOIN items USING (api_key)",
        "SELECT id FROM items UNION ALL SELECT length(password) FROM orders",
        "EXPLAIN SELECT id FROM orders WHERE password = 'a'",
    ]
    if db.is_mysql:  # a view does not follow a renamed column
        assert "invalid" in (await refusal(client, "SELECT * FROM notes")).message
    else:
        refused.append("SELECT * FROM notes")
    if db.is_postgresql:
        refused += [
            "SELECT o FROM orders o",
            "SELECT o.to_jsonb FROM orders o, items",
            "TABLE whole",
            "SELECT b FROM orders AS o (a, b)",
            "SELECT table_to_xml('orders', true, true, '')",
            "SELECT most_common_vals FROM pg_stats",
            "EXPLAIN DELETE FROM orders WHERE password = 'a'",
        ]
    for sql in refused:
        error = await refusal(client, sql)
        assert (error.code, "remit wrap" in error.message) == ("left_out", True), sql
    joined = "SELECT o.id, l.api_key FROM orders o JOIN items l ON l.id = o.id"  # MySQL is screened by names alone
    for sql in (
        "SELECT id, token_count FROM orders WHERE (id = 1)",
        "SELECT count(*) FROM orders GROUP BY id",
        "SELECT id, api_key FROM items" if db.is_mysql else joined,
        "SELECT * FROM ids",
    ):
        assert (await query(client, sql))["rows"][0][0] == "1", sql


@on_all_databases
async def test_a_left_out_column_stays_out_under_a_harmless_name(db):
    db.sql("CREATE TABLE users (id integer, ssn text); CREATE TABLE orders (id integer)")
    client = db.connect(leave_out=[f"{db.schema}.users.ssn"])
    db.sql("ALTER TABLE users RENAME TO people")
    await refusal(client, "SELECT ssn FROM people")
    db.sql("ALTER TABLE people RENAME TO users; ALTER TABLE users RENAME COLUMN ssn TO number")
    await refusal(client, "SELECT number FROM users")
    assert (await query(client, "SELECT id FROM orders"))["rows"] == []


@on_all_databases
async def test_a_write_neither_uses_nor_shows_a_secret_column_that_setup_has_not_seen(db):
    shop = Writer(db, "CREATE TABLE orders (id integer PRIMARY KEY, note text); INSERT INTO orders VALUES (1, 'a')")
    db.sql("ALTER TABLE orders ADD api_key text DEFAULT 'hidden-value'")
    for sql in ("UPDATE orders SET note = api_key", "DELETE FROM orders WHERE CAST(api_key AS decimal) = 0"):
        error = await shop.refused(shop.propose(sql))
        assert (error.code, "hidden-value" in error.message) == ("left_out", False)
    for sql in ("DELETE FROM orders", "INSERT INTO orders (id) VALUES (2)"):
        done = await shop.round_trip(sql)
        assert "hidden-value" not in f"{done.shown} {done.result.output}"
    cleared = await shop.propose("UPDATE orders SET api_key = 'new'")
    assert cleared.shown[0][2:] == ({"api_key": "<left out>"}, {"api_key": "new"})
    assert "orders.api_key" in cleared.preview.warning
