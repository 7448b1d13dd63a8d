"""The procedure through which Remit reads the catalog with the owner's rights.

`information_schema` leaves out the triggers and foreign keys for which a login has no privilege, without any error.
"""

import re
from typing import Final

from adapters.database.mysql.names import literal, own_name, quoted, remit_database
from adapters.database.settings import Settings

# MariaDB's SHOW GRANTS would include the hash of the owner's password.
_BODY: Final = """(IN in_schema VARCHAR(64) CHARACTER SET utf8mb3, IN in_table VARCHAR(64) CHARACTER SET utf8mb3)
READS SQL DATA SQL SECURITY DEFINER
BEGIN
  IF in_table = '' THEN
    IF VERSION() LIKE '%MariaDB%' THEN
      SELECT CONCAT('GRANT ', privilege_type, ' ON ', scope, '.* TO owner') FROM (
        SELECT grantee, privilege_type, '*' AS scope FROM information_schema.user_privileges UNION ALL
        SELECT grantee, privilege_type, CONCAT('`', REPLACE(table_schema, '`', '``'), '`')
        FROM information_schema.schema_privileges
      ) AS granted WHERE CAST(REPLACE(grantee, CHAR(39), '') AS BINARY) = CAST(CURRENT_USER() AS BINARY);
    ELSE
      SHOW GRANTS FOR CURRENT_USER();
    END IF;
    SELECT table_name, table_type, engine FROM information_schema.tables WHERE table_schema = in_schema;
    SELECT event_object_table, trigger_name, event_manipulation, action_timing, action_statement
    FROM information_schema.triggers WHERE event_object_schema = in_schema ORDER BY trigger_name;
    SELECT routine_name, routine_type, routine_definition
    FROM information_schema.routines WHERE routine_schema = in_schema;
    SELECT table_name, view_definition FROM information_schema.views WHERE table_schema = in_schema;
    SELECT table_schema, table_name, constraint_name, referenced_table_schema, referenced_table_name,
      column_name, referenced_column_name
    FROM information_schema.key_column_usage
    WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')
      AND referenced_table_name IS NOT NULL AND (table_schema = in_schema OR referenced_table_schema = in_schema)
    ORDER BY ordinal_position;
    SELECT constraint_schema, table_name, constraint_name, delete_rule, update_rule
    FROM information_schema.referential_constraints WHERE constraint_schema = in_schema;
  ELSE
    SELECT column_name, column_type, data_type, column_default, is_nullable, extra, collation_name
    FROM information_schema.columns WHERE table_schema = in_schema AND table_name = in_table ORDER BY ordinal_position;
    SELECT index_name, column_name, sub_part FROM information_schema.statistics
    WHERE table_schema = in_schema AND table_name = in_table AND non_unique = 0
    ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index;
    IF VERSION() LIKE '%MariaDB%' THEN
      SELECT constraint_name, check_clause FROM information_schema.check_constraints
      WHERE constraint_schema = in_schema AND table_name = in_table;
    ELSE
      SELECT constraint_name, check_clause FROM information_schema.table_constraints
      JOIN information_schema.check_constraints USING (constraint_schema, constraint_name)
      WHERE table_schema = in_schema AND table_name = in_table AND constraint_type = 'CHECK' AND enforced = 'YES';
    END IF;
  END IF;
END"""


def procedure_name(settings: Settings) -> str:
    """Return the procedure's qualified and quoted name."""
    return quoted(remit_database(settings), own_name(settings, "catalog"))


def create_statement(settings: Settings) -> str:
    """Return the SQL that creates the procedure. It describes a table, or a database if the table's name is empty."""
    return f"CREATE PROCEDURE {procedure_name(settings)}\n{_BODY}"


def direct_queries(schema: str, table: str, *, is_mariadb: bool) -> list[str]:
    """Return the procedure's queries, without the one for grants. A login that runs them sees only its own part."""
    _, *of_schema, columns, indexes, mariadb_checks, mysql_checks = re.findall(r"SELECT [^;]*", _BODY)
    queries = [columns, indexes, mariadb_checks if is_mariadb else mysql_checks] if table else of_schema
    values = {"in_schema": literal(schema), "in_table": literal(table)}
    filled = (re.sub(r"\bin_(schema|table)\b", lambda name: values[name[0]], query) for query in queries)
    return [f"{query} LIMIT {2**32}" for query in filled]  # this overrides the limit that a read sets for its session
