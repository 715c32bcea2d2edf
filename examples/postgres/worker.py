"""Applies each packet of the group "ledger" once. Set DATABASE_URL and WAYSTATION_ADDR; worker.sql has the tables."""

import os

import psycopg
from waystation import Client, Packet, Retry


def apply(packet: Packet) -> None:
    try:
        db = psycopg.connect(os.environ["DATABASE_URL"])
    except psycopg.OperationalError as error:
        raise Retry(error, uncharged=True) from error  # an outage must not use up the attempts
    with db:  # one transaction
        if db.execute("INSERT INTO applied (key) VALUES (%s) ON CONFLICT DO NOTHING", [packet.key]).rowcount:
            db.execute("INSERT INTO ledger (repo, entry) VALUES (%s, %s)", [packet.repo, packet.text])


Client().work("ledger", apply, repos=["*"], concurrency=4)
