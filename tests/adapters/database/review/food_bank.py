"""A schema like that of a web application: wide tables, two tenants, and some references without a foreign key."""

STAMPS = "created_at timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP, updated_at timestamp NULL"
TABLES = f"""
CREATE TABLE organizations (id integer PRIMARY KEY, name text, city text, {STAMPS});
CREATE TABLE users (
  id integer PRIMARY KEY, name text, email varchar(80) UNIQUE, password_hash text, phone text, time_zone text,
  sign_in_count integer, last_sign_in_at timestamp NULL, is_active boolean, {STAMPS});
CREATE TABLE memberships (
  id integer PRIMARY KEY, user_id integer NOT NULL, organization_id integer NOT NULL, role text, {STAMPS},
  UNIQUE (user_id, organization_id), FOREIGN KEY (user_id) REFERENCES users (id),
  FOREIGN KEY (organization_id) REFERENCES organizations (id));
CREATE TABLE partners (
  id integer PRIMARY KEY, name text, email text, organization_id integer, status integer, quota integer, {STAMPS},
  FOREIGN KEY (organization_id) REFERENCES organizations (id));
CREATE TABLE warehouses (id integer PRIMARY KEY, name text, address text, organization_id integer, {STAMPS});
CREATE TABLE deliveries (
  id integer PRIMARY KEY, uuid varchar(36), created_by_id integer, is_printed boolean DEFAULT false,
  is_urgent boolean DEFAULT false, is_insured boolean DEFAULT false, reminder_enabled boolean DEFAULT false,
  signature_required boolean DEFAULT false, lock_version integer DEFAULT 0, weight_kg numeric(8, 2),
  box_count integer, shipping_cost numeric(8, 2), agency_rep text, comment text, internal_note text,
  tracking_url text, delivery_method text, partner_id integer NOT NULL, warehouse_id integer, state integer,
  issued_on date, cancelled_at timestamp NULL, {STAMPS},
  FOREIGN KEY (partner_id) REFERENCES partners (id), FOREIGN KEY (created_by_id) REFERENCES users (id));
CREATE TABLE items (
  id integer PRIMARY KEY, name text, sku varchar(20), category text, organization_id integer, value_in_cents integer,
  package_size integer, is_visible boolean DEFAULT true, minimum_quantity integer, barcode text, notes text, {STAMPS});
CREATE TABLE line_items (
  id integer PRIMARY KEY, delivery_id integer NOT NULL, item_id integer NOT NULL, quantity integer, discount integer,
  note text, batch_code text, expires_on date, {STAMPS},
  FOREIGN KEY (delivery_id) REFERENCES deliveries (id) ON DELETE CASCADE, FOREIGN KEY (item_id) REFERENCES items (id));
CREATE TABLE packages (id integer PRIMARY KEY, name text);
CREATE TABLE releases (
  id integer PRIMARY KEY, package_id integer NOT NULL, uploader_id integer, version varchar(20), is_withdrawn boolean,
  UNIQUE (package_id, version), FOREIGN KEY (package_id) REFERENCES packages (id),
  FOREIGN KEY (uploader_id) REFERENCES users (id));
CREATE TABLE notices (
  id integer PRIMARY KEY, message text, organization_id integer, starts_on date, ends_on date, {STAMPS});
"""
_DELIVERIES = ", ".join(
    f"({n}, '3f2b8c1e-5d4a-4c7b-9e0f-{n:012}', 1, {40 + n}.5, {n % 5 + 3}, 12.5, 'Maya Ortiz', 'Use the side door', "
    f"'pick_up', {1 + n % 3}, {1 + n % 3 // 2}, 5, '2027-01-{n:02}', '2026-12-01 09:00:00', '2026-12-02 10:00:00')"
    for n in range(1, 29)
)
ROWS = f"""
INSERT INTO organizations (id, name, city) VALUES (1, 'Riverside', 'Leeds'), (2, 'Hillcrest', 'York');
INSERT INTO users (id, name, email, password_hash, phone, time_zone, sign_in_count, last_sign_in_at, is_active) VALUES
  (1, 'Ann Lee', 'ann@riverside.example', 'HASH-ONE', '555-0101', 'Europe/London', 12, '2026-11-30 08:00:00', true),
  (2, 'Ann Lee', 'ann@hillcrest.example', 'HASH-TWO', '555-0102', 'Europe/London', 3, '2025-02-11 08:00:00', true),
  (5, 'Emil Lee', 'emil@example.org', 'HASH-FIVE', '555-0105', 'UTC', 80, '2026-12-30 08:00:00', true);
INSERT INTO memberships (id, user_id, organization_id, role) VALUES (1, 1, 1, 'member'), (2, 1, 2, 'member');
INSERT INTO partners (id, name, email, organization_id, status, quota) VALUES
  (1, 'Family Center', 'fc@example.org', 1, 2, 500), (2, 'St Mary Shelter', 'mary@example.org', 1, 2, 300),
  (3, 'Family Center', 'family@example.org', 2, 2, 200);
INSERT INTO warehouses (id, name, address, organization_id) VALUES
  (1, 'Main', '1 Dock Road', 1), (2, 'Main', '9 Hill Lane', 2);
INSERT INTO deliveries (
  id, uuid, created_by_id, weight_kg, box_count, shipping_cost, agency_rep, comment, delivery_method, partner_id,
  warehouse_id, state, issued_on, created_at, updated_at) VALUES {_DELIVERIES};
INSERT INTO items (id, name, sku, category, organization_id, value_in_cents, package_size) VALUES
  (1, 'Diapers size 1', 'D-1', 'Diapers', 1, 25, 50), (2, 'Diapers size 2', 'D-2', 'Diapers', 1, 27, 50),
  (3, 'Diapers size 3', 'D-3', 'Diapers', 1, 30, 40), (4, 'Diapers size 1', 'D-1', 'Diapers', 2, 25, 50),
  (5, 'Diapers size 2', 'D-2', 'Diapers', 2, 28, 50), (6, 'Wipes', 'W-1', 'Hygiene', 1, 240, 1);
INSERT INTO line_items (id, delivery_id, item_id, quantity) VALUES (1, 8, 1, 100), (2, 8, 2, 150), (3, 22, 1, 100);
INSERT INTO packages VALUES (3, 'quill'), (4, 'quill-cli');
INSERT INTO releases VALUES (18, 3, 5, '2.1.0', false), (19, 4, 5, '2.1.0', false);
INSERT INTO notices (id, message, organization_id, starts_on, ends_on) VALUES
  (1, 'Closed for stocktaking', 1, '2020-01-01', '2099-01-01');
"""
FOOD_BANK = TABLES + ROWS
