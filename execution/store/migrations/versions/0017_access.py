"""Record changes of access, and give removed people, notices, server checks and the name index their own tables."""

import json
from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0017"
down_revision = "0016"

_COMMANDS_PER_PAGE = 1_000


def upgrade() -> None:
    _add_access_trail()
    _add_emergency_approvals()
    _move_removals()
    _copy_command_people()
    _move_notices()
    _move_server_checks()
    _move_name_index()


def _texts(*names: str) -> list[sa.Column[Any]]:
    return [sa.Column(name, sa.Text(), nullable=False) for name in names]


def _integer(name: str) -> sa.Column[Any]:
    return sa.Column(name, sa.BigInteger(), nullable=False)


def _create_table(name: str, key: tuple[str, ...], *columns: sa.Column[Any]) -> None:
    op.create_table(name, *columns, sa.PrimaryKeyConstraint(*key, name=f"pk_{name}"))


def _insert(table: str, rows: list[dict[str, Any]]) -> None:
    if rows:
        op.get_bind().execute(sa.table(table, *map(sa.column, rows[0])).insert(), rows)


def _take_job_result(name: str) -> dict[str, Any]:
    """Delete a row of the periodic jobs, and return its document."""
    conn = op.get_bind()
    result = conn.scalar(sa.text("SELECT result FROM rounds WHERE name = :name"), {"name": name})
    conn.execute(sa.text("DELETE FROM rounds WHERE name = :name"), {"name": name})
    return dict(json.loads(result or "{}"))


def _add_access_trail() -> None:
    columns = _texts("change_id", "by", "action", "subject", "details", "reason")
    _create_table("access_changes", ("change_id",), *columns, _integer("at_ms"))
    op.create_index("ix_access_changes_at", "access_changes", ["at_ms"])
    _create_table("known_access", ("subject", "setting"), *_texts("subject", "setting", "value"), _integer("at_ms"))


def _add_emergency_approvals() -> None:
    _create_table(
        "emergency_approvals",
        ("emergency_id",),
        *_texts("emergency_id", "root_id", "person", "reason"),
        _integer("at_ms"),
        sa.Column("is_alerted", sa.Boolean(), nullable=False),
        sa.Column("reviewed_by", sa.Text()),
        sa.Column("reviewed_at_ms", sa.BigInteger()),
    )


def _move_removals() -> None:
    """The acts stay, because `remit acts` lists them."""
    _create_table("removed_people", ("removal_id",), *_texts("removal_id", "name"), _integer("at_ms"))
    _create_table("removed_identities", ("removal_id", "kind", "value"), *_texts("removal_id", "kind", "value"))
    removals = "SELECT act_id, at_ms, what FROM acts WHERE subject = 'people' AND verb = 'people remove'"
    for act_id, at_ms, text in op.get_bind().execute(sa.text(removals)).all():
        what = json.loads(text)
        _insert("removed_people", [{"removal_id": act_id, "name": what["name"], "at_ms": at_ms}])
        for kind, values in (("alias", what["aliases"]), ("decision", what["decisions"])):
            _insert("removed_identities", [{"removal_id": act_id, "kind": kind, "value": each} for each in {*values}])
        by = f"operator:{what['administrator']}" if what.get("administrator") else "remit"
        change = {"change_id": act_id, "by": by, "action": "people remove", "subject": what["name"]}
        _insert("access_changes", [change | {"details": "", "reason": "", "at_ms": at_ms}])


def _copy_command_people() -> None:
    """The parameters keep the name, because the journal's hash chain covers them."""
    _create_table("command_people", ("root_id",), *_texts("root_id", "person"))
    op.create_index("ix_command_people_person", "command_people", ["person"])
    page = sa.text(
        "SELECT command_id, params FROM commands WHERE parent_id IS NULL AND command_id > :after"
        " AND params LIKE :pattern ORDER BY command_id LIMIT :limit"
    ).bindparams(pattern='%"person":%', limit=_COMMANDS_PER_PAGE)
    after = ""
    while rows := op.get_bind().execute(page, {"after": after}).all():
        people = {root_id: json.loads(params).get("person") for root_id, params in rows}
        _insert("command_people", [{"root_id": root_id, "person": name} for root_id, name in people.items() if name])
        after = rows[-1].command_id


def _move_notices() -> None:
    _create_table(
        "notices",
        ("notice_id",),
        sa.Column("notice_id", sa.BigInteger().with_variant(sa.Integer(), "sqlite"), autoincrement=True),
        *_texts("kind", "subject", "text", "advice", "decision_id"),
        _integer("at_ms"),
        sa.Column("is_alerted", sa.Boolean(), nullable=False),
    )
    _insert("notices", _take_job_result("loosening").get("notices", []))
    _create_table("tool_modes", ("server", "call"), *_texts("server", "call", "mode"))
    for server, modes in _take_job_result("tool_modes").items():
        _insert("tool_modes", [{"server": server, "call": call, "mode": mode} for call, mode in modes.items()])


def _move_server_checks() -> None:
    _create_table("server_checks", ("server", "place"), *_texts("server", "place", "code", "tools"), _integer("at_ms"))
    checks = _take_job_result("server_checks").get("checks", [])
    _insert("server_checks", [each | {"tools": json.dumps(each["tools"])} for each in checks])


def _move_name_index() -> None:
    _create_table("name_index", ("entry", "document"), *_texts("entry", "document", "command_id"), _integer("at_ms"))
    op.execute(
        "INSERT INTO name_index (entry, document, command_id, at_ms)"
        " SELECT root_id, sha256, command_id, seq FROM attachments WHERE kind = 'name'"
    )
    op.create_index("ix_name_index_document", "name_index", ["document"])
    op.execute("DELETE FROM attachments WHERE kind = 'name'")
