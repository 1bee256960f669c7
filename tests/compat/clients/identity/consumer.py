"""Consumes the queue `orders` until it is killed. Endpoints and credentials come from the environment."""

import logging
from datetime import UTC, datetime, timedelta

import boto3
from botocore.config import Config

# botocore goes on with a valid session if a renewal fails, and only logs that. The test must see it.
logging.basicConfig(level=logging.WARNING)
# botocore renews a short session 5 minutes before its end, and the shortest lasts 15. So its clock for renewals is 10 minutes ahead.
session = boto3.Session()
session.get_credentials()._time_fetcher = lambda: datetime.now(UTC) + timedelta(minutes=10)
# The retries outlast an election. They do not cover refused credentials.
sqs = session.client("sqs", config=Config(retries={"mode": "standard", "max_attempts": 10}))
url = sqs.get_queue_url(QueueName="orders")["QueueUrl"]
while True:
    for message in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1, VisibilityTimeout=5).get("Messages", []):
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        print("consumed", message["Body"], flush=True)
