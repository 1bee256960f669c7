"""Archives and replays a FIFO topic through boto3: python sns_replay.py ENDPOINT CONTROL KEY SECRET ACCOUNT"""

import json
import sys
import time

import boto3

ENDPOINT, _, KEY, SECRET, ACCOUNT = sys.argv[1:]
TIMEOUT_SECONDS = 60

session = boto3.Session(aws_access_key_id=KEY, aws_secret_access_key=SECRET, region_name="us-east-1")
sns = session.client("sns", endpoint_url=ENDPOINT)
sqs = session.client("sqs", endpoint_url=ENDPOINT)


def publish(topic, body):
    reply = sns.publish(TopicArn=topic, Message=body, MessageGroupId="g", MessageDeduplicationId=body)
    return (body, reply["MessageId"], reply["SequenceNumber"])


def wait_for_replay(subscription):
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        attributes = sns.get_subscription_attributes(SubscriptionArn=subscription)["Attributes"]
        if attributes["ReplayStatus"] == "Completed":
            return attributes
        assert attributes["ReplayStatus"] in ("Pending", "In Progress"), attributes
        assert time.monotonic() < deadline, attributes
        time.sleep(0.01)


def main():
    archive = {"FifoTopic": "true", "ArchivePolicy": json.dumps({"MessageRetentionPeriod": "30"})}
    topic = sns.create_topic(Name="orders.fifo", Attributes=archive)["TopicArn"]
    queue = sqs.create_queue(QueueName="audit.fifo", Attributes={"FifoQueue": "true"})["QueueUrl"]
    published = [publish(topic, "first"), publish(topic, "second")]

    # A new subscriber catches up from the beginning of the archive, and then gets live messages.
    begins = sns.get_topic_attributes(TopicArn=topic)["Attributes"]["BeginningArchiveTime"]
    policy = json.dumps({"PointType": "Timestamp", "StartingPoint": begins})
    endpoint = f"arn:aws:sqs:us-east-1:{ACCOUNT}:audit.fifo"
    reply = sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=endpoint, Attributes={"ReplayPolicy": policy})
    published.append(publish(topic, "live"))
    assert wait_for_replay(reply["SubscriptionArn"])["ReplayPolicy"] == policy

    messages = sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10)["Messages"]
    envelopes = [json.loads(message["Body"]) for message in messages]
    assert [(one["Message"], one["MessageId"], one["SequenceNumber"]) for one in envelopes] == published, envelopes
    assert [one.get("Replayed") for one in envelopes] == ["true", "true", None], envelopes

    # The archive protects the topic until it is turned off.
    try:
        sns.delete_topic(TopicArn=topic)
    except sns.exceptions.InvalidStateException:
        sns.set_topic_attributes(TopicArn=topic, AttributeName="ArchivePolicy", AttributeValue="{}")
    else:
        raise AssertionError("a topic with an archive was deleted")
    sns.delete_topic(TopicArn=topic)


main()
