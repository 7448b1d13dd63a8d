"""The application's database: its own PostgreSQL server, with passwords and an owner that is no superuser."""

from contextlib import contextmanager

from tests.support.services import free_port

SCHEMA = """
CREATE TABLE customer (id integer PRIMARY KEY, name text, credit integer, password_hash text);
CREATE TABLE product (id integer PRIMARY KEY, stock integer);
INSERT INTO customer VALUES (1, 'Ann', 0, 'x1'), (2, 'Ben', 0, 'x2');
INSERT INTO product VALUES (1, 0);
"""


class Shop:
    def __init__(self, server):
        self.server = server
        rules = "host all remit 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"
        (server.folder / "data/pg_hba.conf").write_text(rules)
        server.sql("SELECT pg_reload_conf()")
        server.sql("CREATE ROLE shopkeeper LOGIN CREATEROLE PASSWORD 'kept-by-the-owner'")
        server.sql("CREATE DATABASE shop OWNER shopkeeper")
        self.deploy(SCHEMA)

    @property
    def owner_url(self):
        return f"postgresql://shopkeeper:kept-by-the-owner@127.0.0.1:{self.server.port}/shop"

    def deploy(self, statements):
        self.server.sql(f"SET ROLE shopkeeper; {statements}", "shop")

    def value(self, query):
        return self.server.sql(query, "shop")[0][0]

    @contextmanager
    def credited(self, times):
        """Count the effects of the block's changes in the database itself."""
        query = "SELECT credit FROM customer WHERE id = 1"
        before = self.value(query)
        yield
        assert self.value(query) == before + times

    def alter_login(self, purpose, change):
        role = self.value(f"SELECT rolname FROM pg_roles WHERE rolname LIKE '%{purpose}'")
        self.server.sql(f"ALTER ROLE {role} {change}")
        self.server.sql(f"SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE usename = '{role}'")

    def move(self):
        self.server.crash()
        self.server.port = free_port()
        self.server.start()

    def dump(self):
        self.server.run("pg_dump", "--format=custom", "--file=shop.dump", self.server.url("shop"))

    def restore(self):
        self.server.sql("DROP DATABASE shop WITH (FORCE)")
        self.server.run("pg_restore", "--create", "--exit-on-error", "--dbname", self.server.url(), "shop.dump")
