"""A simulated application, whose producers and consumers use queues, a topic and jobs."""

from __future__ import annotations

import json
from dataclasses import dataclass
from random import Random

import contents
from sdk_client import ACCOUNTS, REGION, Json, SdkClient, random_id

TOPIC_ARN = f"arn:aws:sns:{REGION}:{ACCOUNTS[0]}:shop-events"
FILTERED_EVENTS = contents.EVENTS[:2]
SUBSCRIPTIONS = {
    "audit": {},
    "search-index": {"RawMessageDelivery": "true"},
    "fulfilment": {"RawMessageDelivery": "true", "FilterPolicy": json.dumps({"event": FILTERED_EVENTS})},
}
JOB_QUEUE = "background-jobs"
# The queues of each account, each with its share of the account's requests from producers.
SHARES = (
    {"orders": 10, "payments.fifo": 3, **dict.fromkeys(SUBSCRIPTIONS, 0)},
    {"emails": 8, "thumbnails": 3, JOB_QUEUE: 3},
    {"prod-telemetry-ingest": 8, "webhooks_outbound": 4, "reminders": 1, "exports": 1},
)


@dataclass
class Queue:
    account: str
    name: str
    share: int
    url: str = ""
    # The messages or jobs that were sent and are not yet done.
    backlog: int = 0


class Application:
    def __init__(self) -> None:
        accounts = zip(ACCOUNTS, SHARES, strict=True)
        self.queues = {name: Queue(account, name, share) for account, shares in accounts for name, share in shares.items()}

    async def create(self, client: SdkClient) -> None:
        await client.query(ACCOUNTS[0], "sns", "CreateTopic", {"Name": TOPIC_ARN.split(":")[-1]})
        for queue in self.queues.values():
            arn = f"arn:aws:sqs:{REGION}:{queue.account}:{queue.name}"
            settings = {"VisibilityTimeout": "120"}
            if queue.name.endswith(".fifo"):
                settings["FifoQueue"] = "true"
            if queue.name in SUBSCRIPTIONS:
                allow = {"Effect": "Allow", "Principal": {"Service": "sns.amazonaws.com"}, "Action": "sqs:SendMessage", "Resource": arn}
                condition = {"ArnEquals": {"aws:SourceArn": TOPIC_ARN}}
                settings["Policy"] = json.dumps({"Version": "2012-10-17", "Statement": [{**allow, "Condition": condition}]})

            queue.url = (await client.sqs(queue.account, "CreateQueue", {"QueueName": queue.name, "Attributes": settings}))["QueueUrl"]
            if queue.name in SUBSCRIPTIONS:
                entries = [{"key": key, "value": value} for key, value in SUBSCRIPTIONS[queue.name].items()]
                request = {"TopicArn": TOPIC_ARN, "Protocol": "sqs", "Endpoint": arn, "Attributes": {"entry": entries}}
                await client.query(queue.account, "sns", "Subscribe", request)

    async def produce(self, client: SdkClient, account: str) -> None:
        """Makes one request of a producer."""
        random, queues = client.random, [queue for queue in self.queues.values() if queue.account == account]
        queue = random.choices(queues, [queue.share for queue in queues])[0]
        draw = random.random()

        if queue.name == JOB_QUEUE:
            await submit(client, queue)
        elif draw < 0.003:
            await client.sqs(account, "SendMessage", {"QueueUrl": f"{queue.url}-old", **message(random, queue)}, status=400)
        elif draw < 0.005:
            await call(client, queue, "SendMessage", {"MessageBody": ""}, status=400)
        elif draw < 0.02:
            await call(client, queue, "GetQueueAttributes", {"AttributeNames": [random.choice(("All", "ApproximateNumberOfMessages"))]})
        elif draw < 0.025:
            await client.sqs(account, "GetQueueUrl", {"QueueName": queue.name})
        elif draw < 0.13:
            entries = [{"Id": str(number), **message(random, queue)} for number in range(random.choice((2, 3, 4, 5, 6, 7, 8, 9, 10, 10)))]
            queue.backlog += len(entries)
            await call(client, queue, "SendMessageBatch", {"Entries": entries})
        elif draw < 0.25 and account == ACCOUNTS[0]:
            await self.publish(client)
        else:
            queue.backlog += 1
            await call(client, queue, "SendMessage", message(random, queue))

    async def publish(self, client: SdkClient) -> None:
        attributes = contents.attributes(client.random)
        for name, settings in SUBSCRIPTIONS.items():
            if "FilterPolicy" not in settings or attributes["event"]["StringValue"] in FILTERED_EVENTS:
                self.queues[name].backlog += 1
        # A topic takes smaller messages than a queue.
        request = {"TopicArn": TOPIC_ARN, "Message": contents.body(client.random)[: 64 * contents.KIB], "MessageAttributes": attributes}
        await client.query(ACCOUNTS[0], "sns", "Publish", request)


async def call(client: SdkClient, queue: Queue, action: str, request: Json, status: int = 200) -> Json:
    return await client.sqs(queue.account, action, {"QueueUrl": queue.url, **request}, status)


def message(random: Random, queue: Queue) -> Json:
    fields: Json = {"MessageBody": contents.body(random)}
    if random.random() < 0.4:
        fields["MessageAttributes"] = contents.attributes(random)
    if queue.name.endswith(".fifo"):
        fields.update(MessageGroupId=f"customer-{random.randrange(40)}", MessageDeduplicationId=random_id(random))
    if queue.name == "reminders":
        fields["DelaySeconds"] = 1
    return fields


async def consume(client: SdkClient, queue: Queue) -> None:
    """Receives or claims once, and processes the returned messages or jobs."""
    if queue.name == JOB_QUEUE:
        return await work(client, queue)

    random = client.random
    # Long polls are short, because a phase ends only after its last one.
    request: Json = {"MaxNumberOfMessages": random.choice((1, 5, 10, 10, 10)), "WaitTimeSeconds": int(random.random() < 0.95)}
    if random.random() < 0.6:
        request.update(AttributeNames=[random.choice(("All", "ApproximateReceiveCount"))], MessageAttributeNames=["All"])
    handles = [each["ReceiptHandle"] for each in (await call(client, queue, "ReceiveMessage", request)).get("Messages", [])]

    if handles and random.random() < 0.06:
        # A timeout of 60 s extends the lease; the others give the message up, for a redelivery at once or when the lease ends.
        seconds = random.choice((60, 60, 60, 0, 0, 1))
        handle = handles[-1] if seconds == 60 else handles.pop()
        await call(client, queue, "ChangeMessageVisibility", {"ReceiptHandle": handle, "VisibilityTimeout": seconds})

    if len(handles) > 1 and random.random() < 0.85:
        entries = [{"Id": f"m{number}", "ReceiptHandle": handle} for number, handle in enumerate(handles)]
        await call(client, queue, "DeleteMessageBatch", {"Entries": entries})
    else:
        for handle in handles:
            await call(client, queue, "DeleteMessage", {"ReceiptHandle": handle})
    queue.backlog -= len(handles)


async def submit(client: SdkClient, queue: Queue) -> None:
    text = contents.body(client.random)
    request = {"kind": client.random.choice(contents.EVENTS), **({"payload": json.loads(text)} if text[0] == "{" else {"body": text})}
    queue.backlog += 1
    await client.rest(queue.account, "submit", "PUT", f"/jobs/{queue.name}/{random_id(client.random)}", request, status=201)


async def work(client: SdkClient, queue: Queue) -> None:
    claim = {"worker": f"worker-{client.key_index}", "max": client.random.choice((1, 4, 10)), "wait_seconds": 1, "lease_seconds": 120}
    for job in (await client.rest(queue.account, "claim", "POST", f"/claims/{queue.name}", claim))["jobs"]:
        path, report, draw = f"/jobs/{queue.name}/{job['id']}", {"lease": job["lease"]}, client.random.random()

        if draw > 0.95:
            await client.rest(queue.account, "heartbeat", "POST", f"{path}/heartbeat", {**report, "lease_seconds": 120})
        # Only a first attempt fails, so that no job runs out of attempts.
        if draw < 0.04 and job["attempt"] == 1:
            report.update({"class": "transient", "code": "upstream", "message": "the mail server is busy", "retry_after_seconds": 1})
            await client.rest(queue.account, "fail", "POST", f"{path}/fail", report)
        else:
            report.update({"output": {"rows": client.random.randrange(5000)}} if draw < 0.4 else {})
            await client.rest(queue.account, "succeed", "POST", f"{path}/succeed", report)
            queue.backlog -= 1
