"""Prints a presigned URL that sends a message. Endpoints and credentials come from the environment."""

import boto3
from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest

session = boto3.Session()
url = session.client("sqs").get_queue_url(QueueName="orders")["QueueUrl"]
# generate_presigned_url would leave out the action, which the JSON protocol has in a header.
request = AWSRequest("GET", url, params={"Action": "SendMessage", "MessageBody": "presigned"})
SigV4QueryAuth(session.get_credentials().get_frozen_credentials(), "sqs", session.region_name, expires=600).add_auth(request)
print(request.url)
