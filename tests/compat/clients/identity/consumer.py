"""Consumes the queue `orders` until it is killed. Endpoints and credentials come from the environment."""

import logging

import boto3
from botocore.config import Config

# botocore goes on with a valid session if a renewal fails, and only logs that. The test must see it.
logging.basicConfig(level=logging.WARNING)
# The retries outlast an election. They do not cover refused credentials.
sqs = boto3.client("sqs", config=Config(retries={"mode": "standard", "max_attempts": 10}))
url = sqs.get_queue_url(QueueName="orders")["QueueUrl"]
while True:
    for message in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=1, VisibilityTimeout=5).get("Messages", []):
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        print("consumed", message["Body"], flush=True)
