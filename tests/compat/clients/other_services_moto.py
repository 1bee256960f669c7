"""boto3 with one endpoint, behind which moto has all but SQS and SNS: SQS_URL CONTROL_URL MOTO_PORT."""

import io
import os
import socket
import subprocess
import sys
import time

import boto3
import requests
from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import ClientError

ENDPOINT, MOTO_PORT = sys.argv[1], int(sys.argv[3])
LARGE = os.urandom(20 << 20)
WEB = requests.Session()
WEB.trust_env = False


def client(service, **options):
    config = Config(retries={"total_max_attempts": 1}, **options)
    return boto3.client(service, "us-east-1", endpoint_url=ENDPOINT, aws_access_key_id="test", aws_secret_access_key="test", config=config)


def every_protocol_reads_the_502():
    for service, call in {
        "s3": lambda aws: aws.put_object(Bucket="files", Key="large", Body=LARGE),
        "dynamodb": lambda aws: aws.list_tables(),
        "lambda": lambda aws: aws.list_functions(),
        "iam": lambda aws: aws.list_users(),
        "cloudwatch": lambda aws: aws.list_metrics(),
    }.items():
        try:
            answer = call(client(service))
        except ClientError as error:
            answer = error.response
        assert answer["ResponseMetadata"]["HTTPStatusCode"] == 502, answer
        assert "server.other_services_url" in answer["Error"]["Message"], answer
    # Without Expect, a client reads only after it has sent everything.
    assert WEB.put(f"{ENDPOINT}/files/large", LARGE).status_code == 502


def wait_until_it_listens(moto):
    while moto.poll() is None:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", MOTO_PORT)) == 0:
                return
        time.sleep(0.05)
    raise AssertionError("moto has ended")


def bucket():
    s3 = client("s3")
    s3.create_bucket(Bucket="files")
    for key, body in {"empty": b"", "a b/../ü+%.txt": b"text", "jobs/q/1": b"Action=ListQueues"}.items():
        s3.put_object(Bucket="files", Key=key, Body=body, Metadata={"made_by": "test"}, ACL="public-read")
        head = s3.head_object(Bucket="files", Key=key)
        assert (head["ContentLength"], head["Metadata"]) == (len(body), {"made_by": "test"}), head
        assert s3.get_object(Bucket="files", Key=key)["Body"].read() == body
    assert WEB.get(f"{ENDPOINT}/files/jobs/q/1").content == b"Action=ListQueues"
    assert WEB.get(f"{ENDPOINT}/jobs/q/1", headers={"Host": "files.s3.localhost.localstack.cloud"}).content == b"Action=ListQueues"
    s3.upload_fileobj(io.BytesIO(LARGE), "files", "parts")
    assert s3.get_object(Bucket="files", Key="parts", Range="bytes=5-9")["Body"].read() == LARGE[5:10]
    s3.delete_object(Bucket="files", Key="parts")
    queue = {"QueueArn": "arn:aws:sqs:us-east-1:000000000000:orders", "Events": ["s3:ObjectRemoved:*"]}
    for _ in range(2):
        s3.put_bucket_notification_configuration(Bucket="files", NotificationConfiguration={"QueueConfigurations": [queue]})


def presigned_urls():
    for version in ("s3v4", "s3"):
        s3, place = client("s3", signature_version=version), {"Bucket": "files", "Key": version}
        WEB.put(s3.generate_presigned_url("put_object", place), LARGE).raise_for_status()
        assert WEB.get(s3.generate_presigned_url("get_object", place)).content == LARGE
    form = s3.generate_presigned_post("files", "posted")
    WEB.post(form["url"], form["fields"], files={"file": LARGE[:300_000]}).raise_for_status()
    assert client("s3").get_object(Bucket="files", Key="posted")["Body"].read() == LARGE[:300_000]


def table():
    dynamodb, item = client("dynamodb"), {"id": {"S": "1"}}
    dynamodb.create_table(
        TableName="orders",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    dynamodb.put_item(TableName="orders", Item=item)
    assert dynamodb.get_item(TableName="orders", Key=item)["Item"] == item


def queue_and_identity():
    sqs = client("sqs")
    url = sqs.create_queue(QueueName="orders")["QueueUrl"]
    client("sqs", signature_version=UNSIGNED).send_message(QueueUrl=url, MessageBody="one")
    assert sqs.receive_message(QueueUrl=url)["Messages"][0]["Body"] == "one"
    # moto would answer with its own account, 123456789012.
    assert "/000000000000/" in url
    assert ":000000000000:" in client("sns").create_topic(Name="news")["TopicArn"]
    assert client("sts").get_caller_identity()["Account"] == "000000000000"
    assert client("sts").get_session_token()["Credentials"]["SessionToken"]


def main():
    every_protocol_reads_the_502()
    with subprocess.Popen([sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(MOTO_PORT)], env={}) as moto:
        try:
            wait_until_it_listens(moto)
            for step in (bucket, presigned_urls, table, queue_and_identity):
                step()
        finally:
            moto.kill()


main()
