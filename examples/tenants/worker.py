"""The worker. The file `tenants.db` stands in for the mail provider, the search index and the application's database."""

import logging
import sqlite3
from contextlib import closing

from holdfast import Job, LastFailure, Permanent, Worker
from tasks import QUEUE, client, index_document, send_invoice

worker = Worker(client, QUEUE, concurrency=8, lease_seconds=5)


def execute(statement: str, *values: object) -> None:
    with closing(sqlite3.connect("tenants.db", timeout=60, autocommit=True)) as database:
        database.execute(statement, values)


# A job or a hook may run more than once, so each sets a row instead of adding one.
def set_status(tenant: str, invoice: int, status: str) -> None:
    execute("replace into invoices values (?, ?, ?)", tenant, invoice, status)


def mark_as_failed(job: Job, error: LastFailure) -> None:
    set_status(job.payload["tenant"], job.payload["invoice"], f"failed: {error.code}")


@worker.handle(send_invoice, on_failure=mark_as_failed)
def send(tenant: str, invoice: int, address: str) -> None:
    if "@" not in address:
        raise Permanent("bad_address")
    set_status(tenant, invoice, "sent")


@worker.handle(index_document)
def index(tenant: str, document: int, text: str) -> None:
    execute("replace into documents values (?, ?, ?)", tenant, document, text)


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    execute("create table if not exists invoices (tenant, invoice, status, primary key (tenant, invoice))")
    execute("create table if not exists documents (tenant, document, text, primary key (tenant, document))")

    client.create_queue(QUEUE)
    client.set_limits(QUEUE, rate_per_group={"jobs": 5, "per_seconds": 2})
    worker.run()
