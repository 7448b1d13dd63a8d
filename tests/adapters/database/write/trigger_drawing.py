"""Draws a shop whose triggers take stock, recompute, mark and count, a write with its inverse, and a colleague's edit.

The write changes only the lines 1, 2 and 9, and the colleague only the others.
"""

from dataclasses import dataclass

from tests.adapters.database.triggers import trigger

LINES = {1: (1, 30), 2: (2, 5), 3: (1, 20), 4: (2, 8)}
"""The product and the amount of each line."""
_OF_PRODUCT = "FROM line WHERE line.product = product.id"
COMPUTED = {
    "best": f"coalesce((SELECT amount {_OF_PRODUCT} ORDER BY amount DESC LIMIT 1), 0)",
    "owes": f"CASE WHEN EXISTS (SELECT 1 {_OF_PRODUCT} AND amount > 10) THEN 1 ELSE 0 END",
    "total": f"coalesce((SELECT sum(amount) {_OF_PRODUCT}), 0)",
    "needs_indexing": "1",
    "change_seq": "(SELECT id FROM history ORDER BY id DESC LIMIT 1)",
    "edits": "edits + 1",
    "version": "version + 1",
}
"""What a trigger may set in the product of a changed line. Keeping its result is always right."""
_VERSIONS = {"INSERT": ("NEW",), "UPDATE": ("OLD", "NEW"), "DELETE": ("OLD",)}


@dataclass(frozen=True)
class Write:
    sql: str

    inverse: str


def draw_shop(db, draw):
    """Return a script that replaces the tables."""
    lines = ", ".join(f"({key}, {product}, {amount}, 0)" for key, (product, amount) in LINES.items())
    columns = ", ".join(f"{name} integer" for name in COMPUTED)
    script = [
        *(f"DROP TABLE IF EXISTS {table}" for table in ("line", "product", "history")),
        *(f"DROP FUNCTION IF EXISTS on_{name}" for name in (*_VERSIONS, "mark") if db.is_postgresql),
        f"CREATE TABLE product (id integer PRIMARY KEY, stock integer, {columns}, sku integer)",
        "CREATE UNIQUE INDEX by_sku ON product (sku)",
        "CREATE UNIQUE INDEX by_sku_and_stock ON product (stock, sku)",
        """CREATE TABLE line (id integer PRIMARY KEY, product integer, amount integer, is_marked integer,
          FOREIGN KEY (product) REFERENCES product (id))""",
        "CREATE TABLE history (id integer PRIMARY KEY)",
        "INSERT INTO history VALUES (0)",
        "INSERT INTO product VALUES (1, 70, 30, 1, 50, 0, 0, 0, 0, 101), (2, 70, 8, 0, 13, 0, 0, 0, 0, 102)",
        f"INSERT INTO line VALUES {lines}",
    ]
    return f"{'; '.join(script)}; {_triggers(db, draw)}".strip()


def _triggers(db, draw):
    names = [name for name in COMPUTED if draw.random() < 0.2]
    moves_stock = draw.choice([(), ("INSERT",), ("INSERT",), ("INSERT", "DELETE"), tuple(_VERSIONS)])
    triggers = []
    for event, versions in _VERSIONS.items():
        body = []
        if "change_seq" in names:
            body.append("INSERT INTO history SELECT max(id) + 1 FROM history")
        if names:
            products = ", ".join(f"{version}.product" for version in versions)
            assignments = ", ".join(f"{name} = {COMPUTED[name]}" for name in names)
            body.append(f"UPDATE product SET {assignments} WHERE id IN ({products})")
        for version in versions if event in moves_stock else ():
            sign = "+" if version == "OLD" else "-"
            body.append(f"UPDATE product SET stock = stock {sign} {version}.amount WHERE id = {version}.product")
        if body:
            watched = "UPDATE OF product, amount" if event == "UPDATE" and db.is_sqlite else event
            triggers.append(trigger(db, f"on_{event}", f"AFTER {watched}", "line", "; ".join(body)))
    if draw.random() < 0.2:
        triggers.append(_mark(db))
    return " ".join(triggers)


def _mark(db):
    if db.is_sqlite:
        mark = "UPDATE line SET is_marked = 1 WHERE id = NEW.id"
        return trigger(db, "on_mark", "AFTER UPDATE OF product, amount", "line", mark)
    return trigger(db, "on_mark", "BEFORE UPDATE", "line", f"{'SET ' if db.is_mysql else ''}NEW.is_marked = 1")


def draw_write(draw):
    key = draw.choice([1, 2])
    product, amount = LINES[key]
    new = draw.choice([1, 15, 50])
    line = f"line SET {{}} WHERE id = {key}"
    return draw.choice(
        [
            Write(f"UPDATE {line.format(f'amount = {new}')}", f"UPDATE {line.format(f'amount = {amount}')}"),
            Write(f"UPDATE {line.format('product = 3 - product')}", f"UPDATE {line.format(f'product = {product}')}"),
            Write(f"DELETE FROM line WHERE id = {key}", f"INSERT INTO line VALUES ({key}, {product}, {amount}, 0)"),
            Write(f"INSERT INTO line VALUES (9, {product}, {new}, 0)", "DELETE FROM line WHERE id = 9"),
        ]
    )


def draw_edit(draw):
    key = draw.choice([3, 4])
    edits = [
        f"UPDATE line SET amount = {draw.choice([2, 25, 60])} WHERE id = {key}",
        f"DELETE FROM line WHERE id = {key}",
        f"INSERT INTO line VALUES (7, {LINES[key][0]}, {draw.choice([2, 25, 60])}, 0)",
        "UPDATE product SET needs_indexing = 0",
    ]
    return "; ".join(draw.sample(edits, draw.choice([1, 2])))
