"""The same triggers and serial keys in the SQL of each database."""


def serial(db):
    if db.is_mysql:
        return "integer AUTO_INCREMENT PRIMARY KEY"
    return "integer PRIMARY KEY" if db.is_sqlite else "integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY"


def trigger(db, name, event, table, body):
    if db.is_mysql:
        event, _, column = event.partition(" OF ")
        condition = f"NOT (NEW.{column} <=> OLD.{column})" if column else "TRUE"
        return f"CREATE TRIGGER {name} {event} ON {table} FOR EACH ROW IF {condition} THEN {body}; END IF;"
    if db.is_sqlite:
        return f"CREATE TRIGGER {name} {event} ON {table} BEGIN {body}; END;"
    return f"""
        CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; RETURN coalesce(NEW, OLD); END $$;
        CREATE TRIGGER {name} {event} ON {table} FOR EACH ROW EXECUTE FUNCTION {name}();"""


def stamp(db, table):
    if db.is_mysql:
        return trigger(db, "stamp", "BEFORE UPDATE", table, "SET NEW.last_update = NOW()")
    if db.is_sqlite:
        now = "strftime('%Y-%m-%d %H:%M:%f', 'now')"
        return trigger(db, "stamp", "AFTER UPDATE", table, f"UPDATE {table} SET last_update = {now} WHERE id = NEW.id")
    return trigger(db, "stamp", "BEFORE UPDATE", table, "NEW.last_update = CURRENT_TIMESTAMP")


def refusing(db, name, event, table, condition, message):
    if db.is_sqlite:
        return trigger(db, name, event, table, f"SELECT RAISE(ABORT, '{message}') WHERE {condition}")
    error = f"SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '{message}'" if db.is_mysql else f"RAISE '{message}'"
    return trigger(db, name, event, table, f"IF {condition} THEN {error}; END IF")
