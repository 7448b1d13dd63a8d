"""The owner's procedure through which workers read the schema, and grant new tables to Remit's reader and writer."""

from typing import Final

from adapters.database.following.granter import OTHER_GENERATION, REVISION
from adapters.database.mysql.names import (
    database_name,
    grant_procedure_name,
    literal,
    own_name,
    quoted,
    remit_database,
)
from adapters.database.mysql.setup.scripts import own_account
from adapters.database.mysql.setup.survey import Survey, owner_queries
from adapters.database.privacy.namesakes import chosen_names
from adapters.database.settings import Settings
from adapters.database.setup.followed_state import generation

NOT_ALLOWED: Final = "Setup did not allow that grant"
_FINGERPRINT: Final = """
SELECT SUM(CRC32(CONCAT_WS(' ', table_name, column_name, data_type, ordinal_position))) FROM information_schema.columns
WHERE table_schema = DATABASE()
UNION ALL SELECT SUM(CRC32(action_statement)) FROM information_schema.triggers WHERE event_object_schema = DATABASE()
UNION ALL SELECT SUM(CRC32(view_definition)) FROM information_schema.views WHERE table_schema = DATABASE()
UNION ALL SELECT SUM(CRC32(routine_definition)) FROM information_schema.routines WHERE routine_schema = DATABASE()
UNION ALL SELECT COUNT(*) FROM information_schema.referential_constraints WHERE constraint_schema = DATABASE()
"""
# A login with EXECUTE on the whole database could call it, so it checks its caller too.
_BODY: Final = """BEGIN
  DECLARE target TEXT CHARACTER SET utf8mb4 DEFAULT CONCAT({quoted_database}, '.`', REPLACE(in_table, '`', '``'), '`');
  DECLARE rights TEXT CHARACTER SET utf8mb4 DEFAULT CASE in_action WHEN 'write' THEN 'SELECT, INSERT, UPDATE, DELETE'
    WHEN 'count' THEN 'SELECT, INSERT' ELSE 'SELECT' END;
  DECLARE grantee TEXT CHARACTER SET utf8mb4 DEFAULT IF(in_action IN ('read', 'revoke'), {reader}, {writer});
  IF SUBSTRING_INDEX(USER(), '@', 1) <> {granter} OR NOT in_setup <=> {generation} THEN
    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = {other_generation};
{queries}
  ELSEIF in_action = '{revision}' THEN DO 0;
  ELSEIF (in_action IN ('read', 'revoke', 'write', 'count', 'watch') AND in_table NOT LIKE 'remit%writes'
    AND in_column IS NOT NULL AND NOT ({left_out})) IS NOT TRUE THEN
    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '{not_allowed}';
  ELSE
    IF in_column <> '' THEN SET rights = CONCAT('SELECT (`', REPLACE(in_column, '`', '``'), '`)'); END IF;{for_replica}
    SET @remit = CONCAT(IF(in_action = 'revoke', 'REVOKE ', 'GRANT '), rights, ' ON ', target,
      IF(in_action = 'revoke', ' FROM ', ' TO '), grantee);
    PREPARE remit FROM @remit; EXECUTE remit;
  END IF;
END"""
# A GRANT stops a replica that lacks the login, and a REVOKE one that lacks the grant. Nobody knows this password.
_FOR_REPLICA: Final = """
    SET @remit = CONCAT('CREATE USER IF NOT EXISTS ', grantee, ' IDENTIFIED BY ',
      QUOTE(CONCAT(SHA2(CONCAT(in_salt, RAND(), UUID()), 256), '-aZ7')));
    PREPARE remit FROM @remit; EXECUTE remit;
    SET @remit = CONCAT('GRANT ', rights, ' ON ', target, ' TO ', grantee);
    IF in_action = 'revoke' THEN PREPARE remit FROM @remit; EXECUTE remit; END IF;"""
# The server stores a view's definition with every name in backticks.
_VIEW_SHOWS: Final = """in_action NOT IN ('watch', 'revoke') AND EXISTS (
      WITH RECURSIVE defined (name, code) AS (
        SELECT {name}, {code} FROM information_schema.views
        WHERE table_schema = {database} AND table_name NOT IN ({included})
      ), shown (name) AS (
        SELECT name FROM defined WHERE name = {asked}
        UNION SELECT source.name FROM shown JOIN defined ON defined.name = shown.name
          JOIN defined source ON LOCATE(CONCAT('`', REPLACE(source.name, '`', '``'), '`'), defined.code))
      SELECT 1 FROM shown JOIN defined ON defined.name = shown.name WHERE {mentions})"""
_PARAMETERS: Final = ("in_setup", "in_action", "in_table", "in_column", "in_salt")


def procedure_statements(settings: Settings, found: Survey) -> list[str]:
    """Create the procedure with this setup's limits, unless it is current."""
    if not settings.is_following:
        return []
    installed = [each for each in found.remit_routines if each.name == own_name(settings, "grant")]
    codes = [each.code or "" for each in installed if each.definer == found.account]
    is_current = any(generation(settings) in code and REVISION in code for code in codes)
    if is_current and found.remit_database == remit_database(settings):
        return []
    name = grant_procedure_name(settings)
    parameters = ", ".join(f"{each} VARCHAR(64) CHARACTER SET utf8mb4" for each in _PARAMETERS)
    creation = f"CREATE PROCEDURE {name}\n({parameters})\nSQL SECURITY DEFINER\n{_body(settings, found)}"
    return [f"DROP PROCEDURE IF EXISTS {name}", creation]


def _body(settings: Settings, found: Survey) -> str:
    database = database_name(settings)
    branches = []
    for action, query in {"fingerprint": _FINGERPRINT, **owner_queries(database)}.items():
        text = query.strip().replace("\n", " ").replace("DATABASE()", literal(database))
        branches.append(f"  ELSEIF in_action = '{action}' THEN {text};")
    # A procedure's statements count as those of its database, so `replicate-do-db` copies them from the application's.
    reaches_filtered_replicas = found.has_binary_log and remit_database(settings) == database
    return _BODY.format(
        quoted_database=literal(quoted(database)),
        reader=literal(own_account(settings, settings.reader)),
        writer=literal(own_account(settings, settings.writer)),
        granter=literal(settings.granter),
        generation=literal(generation(settings)),
        other_generation=literal(OTHER_GENERATION),
        revision=REVISION,
        not_allowed=NOT_ALLOWED,
        queries="\n".join(branches),
        left_out=" OR ".join(_left_out_conditions(settings, found)) or "FALSE",
        for_replica=_FOR_REPLICA if reaches_filtered_replicas else "",
    )


def _left_out_conditions(settings: Settings, found: Survey) -> list[str]:
    """The writer may watch a left-out table, because the server does not report what cascades and triggers change."""
    chosen = set(chosen_names(settings))
    conditions = []
    mentions = []
    for table in found.relations:
        is_table = f"in_table = {literal(table.name)}"
        columns = [name for name in table.columns if f"{table.label}.{name}" in chosen]
        if table.label in chosen:
            conditions.append(f"{is_table} AND in_action <> 'watch'")
            mentions.append(_mentions(table.name))
        elif columns:
            is_column = f"in_column IN ('', {', '.join(map(literal, columns))})"
            conditions.append(f"{is_table} AND in_action IN ('read', 'revoke') AND {is_column}")
            mentions += [f"{_mentions(table.name)} AND {_mentions(name)}" for name in columns]
    return [*conditions, _view_condition(settings, mentions)] if mentions else []


def _view_condition(settings: Settings, mentions: list[str]) -> str:
    """A view reads with its definer's rights. One that the operator has included may show what is left out."""
    database = database_name(settings)
    included = ["", *(name.removeprefix(f"{database}.") for name in settings.include)]
    return _VIEW_SHOWS.format(
        name=_folded("table_name"),
        code=_folded("view_definition"),
        asked=_folded("in_table"),
        database=literal(database),
        included=", ".join(map(literal, included)),
        mentions=" OR ".join(mentions),
    )


def _mentions(name: str) -> str:
    in_backticks = "`" + name.replace("`", "``") + "`"
    return f"LOCATE({_folded(literal(in_backticks))}, code)"


def _folded(expression: str) -> str:
    """The catalog and the procedure's parameters have different collations."""
    return f"LOWER(CONVERT({expression} USING utf8mb4)) COLLATE utf8mb4_bin"
