"""boto3 against a server that stands in for LocalStack or ElasticMQ: SQS_URL CONTROL_URL CASE."""

import json
import sys
from collections.abc import Callable
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

ENDPOINT = sys.argv[1]
ACCOUNT = "000000000000"
US, EU = "us-east-1", "eu-west-1"


def client(service: str, region: str = US, key: str = "test") -> Any:
    return boto3.client(
        service,
        endpoint_url=ENDPOINT,
        region_name=region,
        aws_access_key_id=key,
        aws_secret_access_key="any",
        config=Config(retries={"total_max_attempts": 1}),
    )


def same(actual: object, expected: object) -> None:
    if actual != expected:
        raise AssertionError(f"expected {expected!r}, got {actual!r}")


def refusal(call: Callable[[], object]) -> Any:
    try:
        answer = call()
    except ClientError as error:
        return error.response
    raise AssertionError(f"not refused: {answer!r}")


def arn(service: str, region: str, name: str) -> str:
    return f"arn:aws:{service}:{region}:{ACCOUNT}:{name}"


def attribute(sqs: Any, url: str, name: str) -> Any:
    return sqs.get_queue_attributes(QueueUrl=url, AttributeNames=[name])["Attributes"][name]


def take(sqs: Any, url: str) -> list[str]:
    messages = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10).get("Messages", [])
    for message in messages:
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    return [message["Body"] for message in messages]


def listed(sqs: Any, **more: str) -> list[str]:
    pages = sqs.get_paginator("list_queues").paginate(PaginationConfig={"PageSize": 1}, **more)
    return [url.rsplit("/", 1)[1] for page in pages for url in page.get("QueueUrls", [])]


def two_regions() -> None:
    """Leaves one message in the queue of each region."""
    for region in (US, EU):
        sqs = client("sqs", region)
        url = sqs.create_queue(QueueName="orders")["QueueUrl"]
        sqs.create_queue(QueueName=f"only-{region}")
        same(attribute(sqs, url, "QueueArn"), arn("sqs", region, "orders"))
        sqs.send_message(QueueUrl=url, MessageBody=region)
    for region, other in ((US, EU), (EU, US)):
        sqs = client("sqs", region)
        same(listed(sqs), ["declared", f"only-{region}", "orders"])
        same(listed(sqs, QueueNamePrefix="or"), ["orders"])
        missing = refusal(lambda: sqs.get_queue_url(QueueName=f"only-{other}"))  # noqa: B023
        same(missing["Error"]["Code"], "AWS.SimpleQueueService.NonExistentQueue")


def after_restart() -> None:
    for region in (US, EU):
        sqs = client("sqs", region)
        same(take(sqs, sqs.get_queue_url(QueueName="orders")["QueueUrl"]), [region])
    us, eu = client("sqs", US), client("sqs", EU)
    us.send_message(QueueUrl=us.get_queue_url(QueueName="declared")["QueueUrl"], MessageBody="shared")
    same(take(eu, eu.get_queue_url(QueueName="declared")["QueueUrl"]), ["shared"])
    longest = eu.create_queue(QueueName="n" * 80)["QueueUrl"]
    same(eu.get_queue_url(QueueName="n" * 80)["QueueUrl"], longest)
    topics_across_regions()
    redrive_across_regions()


def topics_across_regions() -> None:
    sqs = client("sqs", "cn-north-1")
    url = sqs.create_queue(QueueName="inbox")["QueueUrl"]
    queue, topic = f"arn:aws-cn:sqs:cn-north-1:{ACCOUNT}:inbox", arn("sns", EU, "news")
    statement = {
        "Effect": "Allow",
        "Principal": {"Service": "sns.amazonaws.com"},
        "Action": "sqs:SendMessage",
        "Resource": queue,
        "Condition": {"ArnEquals": {"aws:SourceArn": topic}},
    }
    sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": json.dumps({"Statement": [statement]})})
    us, eu = client("sns", US), client("sns", EU)
    for region, sns in ((US, us), (EU, eu)):
        same(sns.create_topic(Name="news")["TopicArn"], arn("sns", region, "news"))
        same(sns.list_topics()["Topics"], [{"TopicArn": arn("sns", region, "news")}])
    subscription = eu.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue)["SubscriptionArn"]
    same(subscription.rsplit(":", 1)[0], topic)
    same(us.list_subscriptions()["Subscriptions"], [])
    same([one["Endpoint"] for one in eu.list_subscriptions()["Subscriptions"]], [queue])
    us.publish(TopicArn=arn("sns", US, "news"), Message="nobody listens")
    eu.publish(TopicArn=topic, Message="hello")
    envelopes = [json.loads(body) for body in take(sqs, url)]
    same([(one["TopicArn"], one["Message"]) for one in envelopes], [(topic, "hello")])
    eu.unsubscribe(SubscriptionArn=subscription)
    same(eu.list_subscriptions()["Subscriptions"], [])


def redrive_across_regions() -> None:
    us, eu = client("sqs", US), client("sqs", EU)
    allowed = {"redrivePermission": "byQueue", "sourceQueueArns": [arn("sqs", EU, "work")]}
    dead = us.create_queue(QueueName="dead", Attributes={"RedriveAllowPolicy": json.dumps(allowed)})["QueueUrl"]
    policy = {"deadLetterTargetArn": arn("sqs", US, "dead"), "maxReceiveCount": 1}
    work = eu.create_queue(QueueName="work", Attributes={"RedrivePolicy": json.dumps(policy)})["QueueUrl"]
    same(json.loads(attribute(eu, work, "RedrivePolicy")), policy)
    same(json.loads(attribute(us, dead, "RedriveAllowPolicy")), allowed)
    eu.send_message(QueueUrl=work, MessageBody="poison")
    for _ in range(2):
        eu.receive_message(QueueUrl=work, VisibilityTimeout=0)
    [message] = us.receive_message(QueueUrl=dead, AttributeNames=["All"], VisibilityTimeout=0, WaitTimeSeconds=10)["Messages"]
    same(message["Attributes"]["DeadLetterQueueSourceArn"], arn("sqs", EU, "work"))
    us.start_message_move_task(SourceArn=arn("sqs", US, "dead"))
    same(eu.receive_message(QueueUrl=work, WaitTimeSeconds=10)["Messages"][0]["Body"], "poison")


def localstack() -> None:
    us, eu = client("sqs", US), client("sqs", EU, "AKIAIOSFODNN7EXAMPLE")
    same(eu.create_queue(QueueName="q")["QueueUrl"], f"{ENDPOINT}/{ACCOUNT}/q")
    url = f"{ENDPOINT}/queue/{EU}/{ACCOUNT}/q"
    hosts = [f"sqs.{EU}.localhost.localstack.cloud:4566", f"{EU}.queue.localhost.localstack.cloud:4566"]
    for form in [url, *(f"http://{host}/{ACCOUNT}/q" for host in hosts)]:
        us.send_message(QueueUrl=form, MessageBody=form)
        same(take(eu, f"http://localhost:4566/{ACCOUNT}/q"), [form])
    for key, account in (("test", ACCOUNT), ("123456789012", "123456789012")):
        same(client("sts", EU, key).get_caller_identity()["Account"], account)
    same(listed(client("sqs", EU, "123456789012")), [])

    eu.send_message(QueueUrl=url, MessageBody="stays")
    peek = boto3.client(
        "sqs", endpoint_url=f"{ENDPOINT}/_aws/sqs/messages", region_name=US, aws_access_key_id="a", aws_secret_access_key="b"
    )
    for _ in range(2):
        [message] = peek.receive_message(QueueUrl=url)["Messages"]
        same((message["Body"], message["Attributes"]["ApproximateReceiveCount"]), ("stays", "0"))


def other_services() -> None:
    calls = {
        "s3": lambda aws: aws.put_object(Bucket="bucket", Key="key", Body=b"data"),
        "dynamodb": lambda aws: aws.list_tables(),
        "lambda": lambda aws: aws.list_functions(),
        "iam": lambda aws: aws.list_users(),
        "ec2": lambda aws: aws.describe_instances(),
        "route53": lambda aws: aws.list_hosted_zones(),
        "cloudwatch": lambda aws: aws.list_metrics(),
    }
    for service, call in calls.items():
        answer = refusal(lambda: call(client(service)))  # noqa: B023
        same((service, answer["ResponseMetadata"]["HTTPStatusCode"], answer["Error"]["Code"]), (service, 501, "NotImplemented"))
        name = "monitoring" if service == "cloudwatch" else service
        for words in (f"'{name}'", "AWS_ENDPOINT_URL_SQS and AWS_ENDPOINT_URL_SNS only"):
            same((service, words in answer["Error"]["Message"]), (service, True))


{case.__name__: case for case in (two_regions, after_restart, localstack, other_services)}[sys.argv[3]]()
