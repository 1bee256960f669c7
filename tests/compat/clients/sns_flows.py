"""SNS through boto3, against a server that checks signatures: python sns_flows.py ENDPOINT CONTROL KEY SECRET ACCOUNT TOKEN"""

import json
import sys
import urllib.request

import boto3

import check
from check import equal, refused

ENDPOINT, CONTROL, KEY, SECRET, ACCOUNT, TOKEN = sys.argv[1:]
ATTRIBUTES = {
    "color": {"DataType": "String", "StringValue": "red"},
    "sizes": {"DataType": "String.Array", "StringValue": "[1, 20]"},
    "raw": {"DataType": "Binary", "BinaryValue": b"\x00\xff"},
}


def client(service, secret=SECRET):
    keys = {"aws_access_key_id": KEY, "aws_secret_access_key": secret}
    return boto3.client(service, endpoint_url=ENDPOINT, region_name="us-east-1", config=check.CONFIG, **keys)


sns, sqs = client("sns"), client("sqs")


def queue(name):
    sqs.create_queue(QueueName=name, Attributes={"FifoQueue": "true"} if name.endswith(".fifo") else {})
    return f"arn:aws:sqs:us-east-1:{ACCOUNT}:{name}"


def subscribe(topic, name, **attributes):
    return sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue(name), Attributes=attributes)["SubscriptionArn"]


def receive(name):
    reply = sqs.receive_message(QueueUrl=name, MaxNumberOfMessages=10, MessageAttributeNames=["All"], VisibilityTimeout=600)
    for message in reply.get("Messages", []):
        check.check_message(message)
    return reply.get("Messages", [])


def fetch(url):
    with urllib.request.urlopen(url, timeout=30) as reply:
        return reply.read().decode()


def signatures_of_requests():
    equal(client("sts").get_caller_identity()["Account"], ACCOUNT, "the account")
    equal(sns.list_topics()["Topics"], [], "topics")
    refused("SignatureDoesNotMatch", client("sns", "wrong").list_topics)
    assert "<Topics/>" in fetch(sns.generate_presigned_url("list_topics", HttpMethod="GET"))


def fan_out():
    topic = sns.create_topic(Name="fan", Tags=[], Attributes={})["TopicArn"]
    wrapped = subscribe(topic, "wrapped")
    subscribe(topic, "raw", RawMessageDelivery="true", FilterPolicy='{"sizes": [{"numeric": [">", 10]}]}')
    subscribe(topic, "blue", FilterPolicy='{"color": ["blue"]}')
    body = 'a+b & <"\u00e9\U0001f600">\r\n'
    published = sns.publish(TopicArn=topic, Message=body, Subject="s", MessageAttributes=ATTRIBUTES)
    equal([(one["Body"], one["MessageAttributes"]) for one in receive("raw")], [(body, ATTRIBUTES)], "the raw message")
    equal(receive("blue"), [], "filtered messages")
    [envelope] = [json.loads(one["Body"]) for one in receive("wrapped")]
    order = "Type MessageId TopicArn Subject Message Timestamp SignatureVersion Signature SigningCertURL UnsubscribeURL"
    equal(list(envelope), order.split() + ["MessageAttributes"], "the fields")
    equal((envelope["MessageId"], envelope["Message"]), (published["MessageId"], body), "the envelope")
    fetch(envelope["UnsubscribeURL"])
    refused("NotFound", sns.get_subscription_attributes, SubscriptionArn=wrapped)
    scrape = urllib.request.Request(f"{CONTROL}/metrics", headers={"Authorization": f"Bearer {TOKEN}"})
    assert 'action="sns:Publish",code="ok"} 1\n' in fetch(scrape)


def fifo_batch():
    topic = sns.create_topic(Name="t.fifo", Attributes={"FifoTopic": "true", "ContentBasedDeduplication": "true"})["TopicArn"]
    subscribe(topic, "q.fifo")
    attributes = {str(n): ATTRIBUTES["color"] for n in range(10)}
    entries = [{"Id": str(n), "Message": str(n), "MessageGroupId": "g", "MessageAttributes": attributes} for n in range(10)]
    first, again = (sns.publish_batch(TopicArn=topic, PublishBatchRequestEntries=entries) for _ in range(2))
    equal((again["Successful"], again["Failed"]), (first["Successful"], []), "the repeat")
    numbers = [one["SequenceNumber"] for one in first["Successful"]]
    equal(numbers, sorted(set(numbers)), "sequence numbers")
    counted = sqs.get_queue_attributes(QueueUrl="q.fifo", AttributeNames=["All"])["Attributes"]
    equal(counted["ApproximateNumberOfMessages"], "10", "messages")
    equal([json.loads(one["Body"])["SequenceNumber"] for one in receive("q.fifo")], numbers, "the order")


def dead_letters():
    topic = sns.create_topic(Name="lossy")["TopicArn"]
    subscribe(topic, "gone", RawMessageDelivery="true", RedrivePolicy=json.dumps({"deadLetterTargetArn": queue("dead")}))
    sqs.delete_queue(QueueUrl="gone")
    sns.publish(TopicArn=topic, Message="m")
    equal([one["Body"] for one in receive("dead")], ["m"], "dead letters")


def management():
    topic = sns.create_topic(Name="managed", Tags=[{"Key": "a", "Value": "1"}])["TopicArn"]
    sns.tag_resource(ResourceArn=topic, Tags=[{"Key": "b", "Value": "2"}])
    sns.untag_resource(ResourceArn=topic, TagKeys=["a"])
    equal(sns.list_tags_for_resource(ResourceArn=topic)["Tags"], [{"Key": "b", "Value": "2"}], "tags")
    sns.add_permission(TopicArn=topic, Label="partner", AWSAccountId=["111111111111"], ActionName=["Publish"])
    assert "partner" in sns.get_topic_attributes(TopicArn=topic)["Attributes"]["Policy"]
    assert "DataProtectionPolicy" not in sns.get_data_protection_policy(ResourceArn=topic)
    sns.delete_topic(TopicArn=topic)
    assert isinstance(refused("NotFound", sns.publish, TopicArn=topic, Message="m"), sns.exceptions.NotFoundException)


check.main([signatures_of_requests, fan_out, fifo_batch, dead_letters, management])
