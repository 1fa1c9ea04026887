"""Take an order, and have a mail sent once it is stored: ``DATABASE_URL=.. python3 order.py 17 ada@example.org``."""

import os
import sys

import awa
import psycopg


def take_order(connection: psycopg.Connection, number: int, email: str) -> None:
    """Store an order with its job, or neither. A request that is repeated changes nothing."""
    with connection.transaction():
        connection.execute("insert into orders values (%s, %s) on conflict do nothing", (number, email))
        awa.enqueue(connection, "mail", "send_mail", {"order": number, "to": email}, key=f"order-{number}", until="forever")


if __name__ == "__main__":
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as connection:
        connection.execute("create table if not exists orders (number bigint primary key, email text not null)")
        take_order(connection, int(sys.argv[1]), sys.argv[2])
