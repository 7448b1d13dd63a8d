"""The conditions with which the grant function limits itself, whatever its caller asks for.

They are PL/pgSQL, and use the function's parameters and variables. Workers reach the same decisions in `leave_out` and
`needs`, but the function cannot rely on that.
"""

from typing import Final

# A row with an empty `part` stands for a whole table. A view's use of a whole row has no entry in pg_depend.
SHOWS_LEFT_OUT: Final = """EXISTS (
    WITH RECURSIVE named AS NOT MATERIALIZED (
      SELECT c.oid AS id, nspname::text AS home, nspname || '.' || relname AS title
      FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    ), shown (id, part) AS (
      SELECT target, ''::name
      UNION SELECT target, attname FROM pg_attribute
        WHERE reads AND attrelid = target AND attnum > 0 AND (listed IS NULL OR attname = ANY (columns))
      UNION SELECT source.* FROM shown JOIN named USING (id), LATERAL (
        SELECT inhparent, part FROM pg_inherits WHERE inhrelid = id
        UNION SELECT refobjid, unnest(ARRAY['', coalesce(attname, '')]::name[]) FROM pg_rewrite r
          JOIN pg_depend ON classid = r.tableoid AND objid = r.oid AND refclassid = catalog AND refobjid <> id
          LEFT JOIN pg_attribute ON attrelid = refobjid AND attnum > 0
            AND (attnum = refobjsubid OR strpos(ev_action::text, ':varattno 0 ') > 0)
          WHERE ev_class = id AND ev_type = '1' AND part = '') source (next_id, next_part)
        WHERE concat_ws('.', title, nullif(part, '')) <> ALL (included))
    SELECT FROM shown JOIN named USING (id) WHERE ARRAY[home, title, title || '.' || part] && left_out)"""
"""The table is a partition, child or view of something that is left out, or is left out itself."""

# The reader fires no trigger, and previews evaluate no default or check that could have an effect.
IS_NEEDED: Final = """EXISTS (
    WITH RECURSIVE object (class, id, word, home) AS (
      SELECT tableoid, oid, lower(proname), pronamespace FROM pg_proc WHERE oid >= 16384
      UNION ALL SELECT tableoid, oid, lower(relname), relnamespace FROM pg_class WHERE oid >= 16384
      UNION ALL SELECT tableoid, oid, lower(typname), typnamespace FROM pg_type WHERE oid >= 16384
      UNION ALL SELECT tableoid, oid, oprname, oprnamespace FROM pg_operator WHERE oid >= 16384
    ), attached (class, id, code) AS (
      SELECT tableoid, oid, '' FROM pg_policy
      UNION ALL SELECT tableoid, oid, '' FROM pg_constraint WHERE contype = 'c' AND (may_evaluate OR contypid <> 0)
      UNION ALL SELECT tableoid, oid, '' FROM pg_attrdef WHERE may_evaluate
      UNION ALL SELECT tableoid, oid, '' FROM pg_class WHERE oid >= 16384 AND may_evaluate
      UNION ALL SELECT tableoid, oid, replace(encode(tgargs, 'escape'), chr(92) || '000', ' ') FROM pg_trigger
        WHERE is_writer AND NOT tgisinternal
      UNION ALL SELECT tableoid, oid, pg_get_ruledef(oid) FROM pg_rewrite WHERE is_writer AND ev_type <> '1'
    ), link (class, id, next_class, next_id) AS MATERIALIZED (
      SELECT classid, objid, refclassid, refobjid FROM pg_depend d WHERE objid >= 16384 AND deptype = 'n'
        AND refclassid <> 'pg_namespace'::regclass AND NOT EXISTS (
          SELECT FROM pg_depend own WHERE (own.classid, own.objid, own.refobjid) = (d.classid, d.objid, d.refobjid)
            AND own.deptype IN ('a', 'i'))
      UNION SELECT source.class, source.id, object.class, object.id FROM (
        SELECT * FROM attached UNION ALL SELECT tableoid, oid, prosrc FROM pg_proc WHERE oid >= 16384 AND NOT prosecdef
      ) source, regexp_split_to_table(lower(code), '[^[:alnum:]_$]+') token, object WHERE word = token COLLATE "C"
    ), used (class, id) AS (
      SELECT next_class, next_id FROM attached JOIN link USING (class, id)
      UNION SELECT next_class, next_id FROM used JOIN link USING (class, id))
    SELECT FROM used JOIN object USING (class, id)
    WHERE CASE kind WHEN 'schema' THEN home = target ELSE class = catalog AND id = target END)"""
"""A trigger, rule, default, check, index, policy or column leads to the object, or to something in the schema."""
