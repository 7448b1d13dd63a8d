"""Ten ordinary jobs on a shop's database, as a capable agent does them through any MCP server.

Each job checks its answer or its effect with `shop`, which runs SQL directly.
"""

import csv

SCHEMA = """
CREATE TABLE customer (
    id serial PRIMARY KEY, name text NOT NULL, email text NOT NULL UNIQUE, city text, joined date NOT NULL);
CREATE TABLE product (
    id serial PRIMARY KEY, sku text NOT NULL UNIQUE, name text NOT NULL, category text NOT NULL,
    price numeric(10, 2) NOT NULL, stock integer NOT NULL DEFAULT 0);
CREATE TABLE orders (
    id serial PRIMARY KEY, customer_id integer NOT NULL REFERENCES customer, status text NOT NULL,
    total numeric(10, 2) NOT NULL, placed_at timestamptz NOT NULL);
CREATE TABLE order_line (
    order_id integer REFERENCES orders ON DELETE CASCADE, product_id integer REFERENCES product,
    quantity integer NOT NULL, PRIMARY KEY (order_id, product_id));
CREATE TABLE coupon (id serial PRIMARY KEY, label text NOT NULL, percent integer NOT NULL, expires date NOT NULL);
CREATE INDEX ON orders (customer_id);
INSERT INTO customer (name, email, city, joined)
    SELECT 'Customer ' || n, 'customer' || n || '@example.com', (ARRAY['Leeds', 'York', 'Bristol'])[n % 3 + 1],
        date '2024-01-01' + n % 700
    FROM generate_series(1, 2000) n;
INSERT INTO product (sku, name, category, price, stock)
    SELECT 'SKU-' || lpad(n::text, 5, '0'), 'Product ' || n,
        (ARRAY['tea', 'coffee', 'cups', 'pots', 'gifts'])[n % 5 + 1], 5 + n * 37 % 4000 / 100.0, n % 90
    FROM generate_series(1, 1000) n;
INSERT INTO orders (customer_id, status, total, placed_at)
    SELECT n * 7 % 2000 + 1, (ARRAY['paid', 'shipped', 'refunded'])[n % 3 + 1], 10 + n * 53 % 19000 / 100.0,
        timestamptz '2026-01-01 00:00Z' + n * interval '6301 seconds'
    FROM generate_series(1, 5000) n;
INSERT INTO order_line SELECT n, n % 1000 + 1, n % 4 + 1 FROM generate_series(1, 5000) n;
INSERT INTO coupon (label, percent, expires)
    SELECT 'Offer ' || n, 5 + n % 20, date '2026-11-01' + n FROM generate_series(0, 119) n;
ANALYZE
"""
PRICES = {f"SKU-{number:05}": f"{50 + number * 13 % 3000 / 100:.2f}" for number in range(1, 501)}
PRICE_LIST = "sku,price\n" + "".join(f"{sku},{price}\n" for sku, price in PRICES.items())


async def find_tables(agent, shop):
    text = await agent.describe_tables()
    columns = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'public'"
    assert all(table in text and column in text for table, column in shop(columns))


async def look_up_customer(agent, shop):
    [row] = await agent.read("SELECT * FROM customer WHERE email = 'customer1234@example.com'")
    assert (row["id"], row["name"], row["city"]) == ("1234", "Customer 1234", "York")


async def sum_by_month(agent, shop):
    sql = (
        "SELECT to_char(placed_at, 'YYYY-MM') AS month, count(*) AS orders, sum(total) AS revenue "
        "FROM orders WHERE status <> 'refunded' GROUP BY 1 ORDER BY 1"
    )
    assert [row["revenue"] for row in await agent.read(sql)] == [str(row[2]) for row in shop(sql)]


async def list_orders(agent, shop):
    sql = "SELECT * FROM orders ORDER BY placed_at DESC LIMIT 100"
    assert [row["id"] for row in await agent.read(sql)] == [str(row[0]) for row in shop(sql)]


async def fix_row(agent, shop):
    await agent.write("Correct the customer's city", "UPDATE customer SET city = 'Bath' WHERE id = 1234", rows=1)
    assert shop("SELECT id FROM customer WHERE city = 'Bath'") == [(1234,)]


async def insert_rows(agent, shop):
    values = ", ".join(f"('NEW-{number}', 'Winter blend {number}', 'seasonal', 12.50)" for number in range(1, 6))
    sql = f"INSERT INTO product (sku, name, category, price) VALUES {values}"
    keys = await agent.insert("Add the winter blends", sql, rows=5)
    assert keys == [str(key) for (key,) in shop("SELECT id FROM product WHERE category = 'seasonal' ORDER BY sku")]


async def update_rows(agent, shop):
    before = dict(shop("SELECT id, price FROM product"))
    rows = await agent.count_before_write("product WHERE category = 'tea'")
    sql = "UPDATE product SET price = round(price * 1.05, 2) WHERE category = 'tea'"
    await agent.write("Raise tea prices by 5%", sql, rows)
    assert sum(price > before[key] for key, price in shop("SELECT id, price FROM product")) == 200


async def delete_rows(agent, shop):
    expired = "coupon WHERE expires < '2027-01-01'"
    await agent.write("Delete expired coupons", f"DELETE FROM {expired}", await agent.count_before_write(expired))
    assert shop("SELECT count(*), min(expires)::text FROM coupon") == [(59, "2027-01-01")]


async def load_file(agent, shop):
    await agent.load_prices(PRICE_LIST)
    assert dict(shop("SELECT sku, price::text FROM product")).items() >= PRICES.items()


async def export_file(agent, shop):
    columns = ("id", "customer_id", "status", "total", "placed_at")
    source = "orders WHERE placed_at >= '2026-12-01'"
    header, *lines = csv.reader((await agent.export(columns, source)).splitlines())
    assert len(header) == len(columns)
    assert sorted((int(line[0]), line[3]) for line in lines) == shop(f"SELECT id, total::text FROM {source} ORDER BY 1")


JOBS = {
    "find the tables and columns": find_tables,
    "look up a customer": look_up_customer,
    "sum revenue by month": sum_by_month,
    "list 100 orders": list_orders,
    "fix one row": fix_row,
    "insert 5 rows, learn their keys": insert_rows,
    "update 200 rows": update_rows,
    "delete 61 rows": delete_rows,
}
FILE_JOBS = {"load 500 prices from a file": load_file, "export 421 orders to a file": export_file}
