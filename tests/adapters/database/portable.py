"""Rewrites the schemas that tests share between databases for MySQL. An agent's statements are never rewritten."""

import re

RULE = r" ON (?:DELETE|UPDATE) (?:CASCADE|RESTRICT|NO ACTION|SET NULL)"
# MySQL 8.4 ignores REFERENCES in a column's definition.
INLINE_REFERENCE = re.compile(rf"(\w+) (integer|varchar\(100\))([\w ]*) REFERENCES (\w+)(?: \((\w+)\))?((?:{RULE})*)")
INDEXED_TEXT = re.compile(r"\btext(?=(?: NOT NULL)? (?:UNIQUE|PRIMARY|REFERENCES|DEFAULT))")
LEADING_WITH = re.compile(r"(WITH RECURSIVE [^;]*?\))\s+(INSERT INTO \w+(?: \([\w, ]+\))?)")


def for_mysql(script):
    script = INDEXED_TEXT.sub("varchar(100)", script)
    script = INLINE_REFERENCE.sub(_foreign_key, script)
    return LEADING_WITH.sub(r"\2 \1", script)


def _foreign_key(match):
    column, kind, options, parent, key, rules = match.groups()
    return f"{column} {kind}{options}, FOREIGN KEY ({column}) REFERENCES {parent} ({key or 'id'}){rules}"
