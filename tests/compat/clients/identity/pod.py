"""Passes a message through the queue `orders`, and prints who sent it: python pod.py environment|beside-aws"""

import sys

import boto3

if sys.argv[1] == "beside-aws":
    sqs = boto3.Session(profile_name="holdfast", region_name="us-east-1").client("sqs")
else:
    sqs = boto3.client("sqs")
url = sqs.get_queue_url(QueueName="orders")["QueueUrl"]
sqs.send_message(QueueUrl=url, MessageBody="Python")
[message] = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20, MessageSystemAttributeNames=["SenderId"])["Messages"]
sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
print(message["Body"], "sent by", message["Attributes"]["SenderId"])
