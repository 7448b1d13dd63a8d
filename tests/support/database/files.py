"""Builds CSV and XLSX files, and hands them to an agent."""

import io

import openpyxl

ANY_REF = f"artifact://files/{'0' * 64}"


def workbook(*rows, edit=None):
    book = openpyxl.Workbook()
    for row in rows:
        book.active.append(row)
    if edit:
        edit(book)
    book.save(saved := io.BytesIO())
    return saved.getvalue()


def price_list(count, price="2.50"):
    return "SKU,Unit Price\n" + "".join(f"{number:06},{price}\n" for number in range(1, count + 1))


async def give(desk, content, *options, name="prices.csv"):
    """Run `remit give`, and return the reference."""
    path = desk.home.parent / name
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    done = await desk.asks("give", str(path), *options)
    assert done.code == 0, done.stdout
    path.unlink()
    return done.document["ref"]


def as_prices(ref, **options):
    return [{"name": "f", "ref": ref, "columns": {"SKU": "text", "Unit Price": "number"}, **options}]


def price_update(db):
    if db.is_mysql:
        return "UPDATE product p JOIN f ON f.sku = p.sku SET p.price = f.unit_price"
    return "UPDATE product SET price = f.unit_price FROM f WHERE f.sku = product.sku"


def loading(sql, rows, files):
    return {"title": "Load the file", "statements": [{"sql": sql, "rows": rows}], "files": files}
