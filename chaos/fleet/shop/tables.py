"""The shop's database schema, initial data and roles."""

INITIAL_STOCK = 10_000_000
"""Large enough that no item sells out during a run. A separate test covers selling out."""

SCHEMA = """
create table items (
    id int primary key, name text not null, price int not null,
    stock int not null check (stock >= 0)
);
create table orders (
    id text primary key, item int not null references items, state text not null,
    created_at timestamptz not null default now(),
    check (state in ('pending', 'confirmed', 'cancelled'))
);
create index orders_pending on orders (created_at) where state = 'pending';
create table reservations (order_id text primary key, item int not null references items);
create table charges (order_id text primary key, amount int not null);
"""
ROLES = ("catalog", "inventory", "orders", "payments")
"""The database role of each service. Each has the privileges of the tables' owner."""
EXTERNAL_ROLE = "reports"
"""The database role of an external reporting client that is not part of the shop."""
INSERT_ITEMS = """
insert into items
    select n, 'item ' || n, 100 + n % 900, $2 from generate_series(1, $1::int) n
"""
