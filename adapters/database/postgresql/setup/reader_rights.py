"""The query for the reader's rights, in the form that `reader_problem` judges."""

from typing import Final

from adapters.database.postgresql.column_types import USER_SCHEMAS

# A query can switch to any role of which its login is a member, with set_config.
READER_RIGHTS: Final = f"""
WITH roles AS (SELECT * FROM pg_roles WHERE pg_has_role($1::name, oid, 'MEMBER')),
tables AS (
  SELECT c.oid, n.nspname, c.relname, r.oid AS role
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, roles r
  WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND {USER_SCHEMAS} AND has_schema_privilege(r.oid, n.oid, 'USAGE')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e'))
SELECT 'server', rolname::text, '', '' FROM roles WHERE rolsuper OR rolreplication
  OR rolname IN ('pg_read_server_files', 'pg_write_server_files', 'pg_execute_server_program', 'pg_signal_backend')
UNION SELECT 'write', nspname, relname, '' FROM tables
  WHERE has_table_privilege(role, oid, 'DELETE, TRUNCATE') OR has_any_column_privilege(role, oid, 'INSERT, UPDATE')
UNION SELECT 'read', nspname, relname, attname FROM tables JOIN pg_attribute ON attrelid = oid
  WHERE attnum > 0 AND NOT attisdropped AND has_column_privilege(role, oid, attnum, 'SELECT')
ORDER BY 1, 2, 3, 4
"""  # noqa: S608 - only a constant is inserted
