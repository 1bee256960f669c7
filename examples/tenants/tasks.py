"""The tasks that the web server submits. It imports this module, which needs none of the handlers' dependencies."""

from holdfast import Client

QUEUE = "tenants"

client = Client()


@client.task(queue=QUEUE, group=lambda tenant: tenant, max_attempts=3)
def send_invoice(tenant: str, invoice: int, address: str) -> None:
    """Mails an invoice through the customer's own account at a mail provider."""


@client.task(
    queue=QUEUE,
    group=lambda tenant: tenant,
    unique_key=lambda tenant, document: f"index/{tenant}/{document}",
    unique_until="started",
    replace=True,
    delay_seconds=2,
)
def index_document(tenant: str, document: int, text: str) -> None:
    """Indexes a document once nobody has saved it for two seconds."""
