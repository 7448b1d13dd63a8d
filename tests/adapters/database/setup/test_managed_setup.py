"""Setup on managed servers: Supabase's roles, idle connections that are closed, and poolers that learn late."""

import psycopg
import pytest

from adapters.database.postgresql.setup import logins
from tests.adapters.database.wrapping import rows_as, target, wrapped

NOTES = "CREATE TABLE note (id integer PRIMARY KEY, body text); INSERT INTO note VALUES (1, 'old');"
SUPABASE = """
CREATE SCHEMA auth; CREATE SCHEMA storage;
CREATE TABLE auth.users (id integer PRIMARY KEY, email text, encrypted_password text);
CREATE TABLE storage.objects (id integer PRIMARY KEY, name text);
INSERT INTO auth.users VALUES (1, 'ana@example.com', 'x'); INSERT INTO storage.objects VALUES (1, 'cat.png');
ALTER TABLE auth.users ENABLE ROW LEVEL SECURITY; ALTER TABLE storage.objects ENABLE ROW LEVEL SECURITY;
GRANT USAGE ON SCHEMA auth TO {owner}; GRANT ALL ON auth.users TO {owner};
GRANT SELECT ON auth.users TO {owner} WITH GRANT OPTION;
GRANT USAGE ON SCHEMA storage TO {owner} WITH GRANT OPTION; GRANT ALL ON storage.objects TO {owner} WITH GRANT OPTION;
ALTER ROLE {owner} BYPASSRLS;
ALTER DATABASE {name} SET supautils.policy_grants = '{{"{owner}": ["auth.users", "storage.objects"]}}';
"""


@pytest.fixture
def supabase(pg):
    pg.sql(NOTES)
    pg.sql(SUPABASE.format(owner=pg.owner, name=pg.name), as_superuser=True)
    return pg


async def test_supabases_own_tables_are_not_counted_and_the_advice_can_be_followed(supabase, desk):
    notes = (await wrapped(desk, supabase))["notes"]
    assert notes[0].startswith("Agents can read 1 table ")
    (advice,) = (note for note in notes if "cannot grant rights on auth.users" in note)
    supabase.sql(advice.partition("run this again: ")[2])
    assert (await wrapped(desk, supabase))["notes"][0].startswith("Agents can read 2 tables ")
    assert rows_as(desk, supabase, "reader", "SELECT email FROM agent_views.auth_users") == [("ana@example.com",)]
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState):
        rows_as(desk, supabase, "writer", "DELETE FROM agent_views.auth_users")


async def test_the_sql_for_supabase_has_only_what_its_highest_login_may_run(supabase, desk):
    done = await wrapped(desk, supabase, "--all-rows", "--print-sql")
    assert done["notes"][0].startswith("Agents can read 2 tables ")
    (policy,) = (each for each in done["sql"] if each.startswith("CREATE POLICY"))
    assert '"storage"."objects"' in policy
    assert '"auth"' not in str(done["sql"])


async def test_setup_goes_on_if_the_server_closes_its_connection_during_the_question(pg, desk, monkeypatch):
    class SlowOperator:
        def isatty(self):
            return False

        def readline(self):
            close = f"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '{pg.owner}'"
            closed.extend(pg.sql(f"{close} AND application_name = 'remit'", as_superuser=True))
            return "y\n"

    closed = []
    pg.sql(NOTES)
    monkeypatch.setattr("sys.stdin", SlowOperator())
    assert (await desk.asks("wrap", "shop", "--database", target(pg))).code == 0
    assert closed
    assert rows_as(desk, pg, "reader", "SELECT body FROM note") == [("old",)]


async def test_supabases_direct_host_leads_to_advice_on_its_pooler(desk, monkeypatch):
    def unreachable(*_, **__):
        raise psycopg.OperationalError("connection is bad: Network is unreachable")

    monkeypatch.setattr(psycopg, "connect", unreachable)
    done = await desk.asks(
        "wrap", "shop", "--yes", "--database", "postgresql://postgres:pw@db.abcd.supabase.co/postgres"
    )
    assert "postgres.abcd" in done.document["error"]["fix"]


def test_a_pooler_gets_time_to_accept_a_new_password(pg, monkeypatch):
    pg.sql(NOTES)
    settings = pg.settings().model_copy(update={"login_suffix": ".project"})
    connect = psycopg.connect
    pauses = []

    def pooler(*, user, **parameters):
        if len(pauses) < 2:
            raise psycopg.OperationalError("FATAL: password authentication failed")
        return connect(user=user.removesuffix(".project"), **parameters)

    with monkeypatch.context() as patch:
        patch.setattr(psycopg, "connect", pooler)
        patch.setattr(logins, "sleep", pauses.append)
        logins.check_new_logins(settings)
    assert len(pauses) == 2
