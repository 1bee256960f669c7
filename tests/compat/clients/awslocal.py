"""Runs the same commands through the real AWS CLI and through `awslocal`, each against a server of its own, and compares them.

Arguments: SQS_URL CONTROL_URL SECOND_SQS_URL AWSLOCAL FOLDER PART. The real CLI is loaded once and forked for each command.
"""

import gc
import importlib
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

QUEUE = "arn:aws:sqs:us-east-1:000000000000"
TOPIC = "arn:aws:sns:us-east-1:000000000000"
REDRIVE = json.dumps({"deadLetterTargetArn": f"{QUEUE}:dead", "maxReceiveCount": "3"})
FILES = {
    "attributes.json": json.dumps({"RedrivePolicy": REDRIVE, "DelaySeconds": "0"}),
    "body.txt": "two\nlines, grüße <&>\n",
    "input.json": '{"QueueName": "overridden", "tags": {"from": "file"}}',
    "entries.json": '[{"Id": "a", "MessageBody": "x", "MessageGroupId": "g"}, {"Id": "b", "MessageBody": "y"}]',
}

# $URL is the account's part of a queue URL, and $LAST what the last command with `--output text` printed.
# `# sorted` marks a known difference: awslocal sorts the keys of a map, where the real CLI keeps their order.
SQS = rf"""
sqs list-queues
sqs list-queues --output text
--region us-east-1 sqs --output=text create-queue --queue-name=dead
sqs create-queue --queue q --attributes file://attributes.json --tags 'team=a b, empty=,quoted="x,\"y\"",escaped=1\,2'
sqs list-queue-tags --queue-url $URL/q --output text
sqs create-queue --queue-name f.fifo --attributes FifoQueue=true,ContentBasedDeduplication=true,VisibilityTimeout=0
sqs create-queue --cli-input-json file://input.json --queue-name r --query QueueUrl
sqs set-queue-attributes --queue-url $URL/r --attributes {shlex.quote(f"RedrivePolicy='{REDRIVE}',DelaySeconds=1")}
sqs get-queue-attributes --queue-url $URL/r --attribute-name RedrivePolicy DelaySeconds --output text
sqs get-queue-attributes --queue-url $URL/q --attribute-names '["QueueArn"]' --query Attributes.QueueArn --output text
sqs list-dead-letter-source-queues --queue-url $URL/dead --page-size 1
sqs list-queues --page-size 3 --output text --query 'QueueUrls[?contains(@, `fifo`) || ends_with(@, `"r"`)]'
sqs list-queues --max-items 1
sqs list-queues --max-items 1 --query NextToken.NextToken --output text
sqs list-queues --starting-token eyJOZXh0VG9rZW4iOiBudWxsLCAiYm90b190cnVuY2F0ZV9hbW91bnQiOiAxfQ== --max-items 2
sqs list-queues --max-results 2 --query 'length(QueueUrls)'
sqs send-message --queue-url $URL/q --message-body file://body.txt --delay-seconds 0 \
    --message-attributes 'a={{DataType=String,StringValue="x, y"}},b={{DataType=Binary,BinaryValue=raw}}'
sqs receive-message --queue-url $URL/q --message-attribute-names All --visibility-timeout 0
sqs receive-message --queue-url $URL/q --message-attribute-names All --visibility-timeout 0 --output text
sqs receive-message --queue-url $URL/q --query 'Messages[0].ReceiptHandle' --output text
sqs change-message-visibility-batch --queue-url $URL/q --entries Id=1,ReceiptHandle='"$LAST"',VisibilityTimeout=9
sqs delete-message --queue-url $URL/q --receipt-handle $LAST
sqs receive-message --queue-url $URL/q --query 'Messages[0].Body' --output text
sqs send-message-batch --queue-url $URL/f.fifo --entries file://entries.json --query '[Successful[].Id, Failed[].[Id, SenderFault]]'
sqs send-message-batch --queue-url $URL/q --entries Id=1,MessageBody=a Id=2,MessageBody=b,DelaySeconds=9999 --output text
sqs get-queue-url --queue-name missing
sqs create-queue
sqs create-queue --queue-name
sqs create-queue --queue-name x --colour red
sqs create-queue --queue-name x --attributes 'A={{b'
sqs create-queue --queue-name x --attributes A=1,A=2
sqs create-queue --queue-name x --attributes DelaySeconds=1,2
sqs create-queue --queue-name x --attributes '{{"DelaySeconds": 5}}'
sqs create-queue --queue-name x --attributes file://missing.json
sqs delete-message-batch --queue-url $URL/q --entries Id=1
sqs list-queues --query '['
sqs creat-queue
"""
SNS = rf"""
sts get-caller-identity --output text
sns list-topics
sqs create-queue --queue-name q
sns create-topic --name t --tags Key=a,Value=b Key=c,Value= --attributes DisplayName='<T & t>'
sns list-tags-for-resource --resource-arn {TOPIC}:t
sns untag-resource --resource-arn {TOPIC}:t --tag-keys a c
sns list-topics --output text --query 'Topics[].TopicArn'
sns get-topic-attributes --topic-arn {TOPIC}:t --query Attributes.DisplayName
sns subscribe --topic-arn {TOPIC}:t --protocol sqs --notification-endpoint {QUEUE}:q --return-subscription-arn \
    --attributes '{{"FilterPolicy": "{{\"kind\": [\"paid\"]}}"}}' --output text
sns set-subscription-attributes --subscription-arn $LAST --attribute-name RawMessageDelivery --attribute-value true
sns get-subscription-attributes --subscription-arn $LAST --output text
sns list-subscriptions
sns list-subscriptions-by-topic --topic-arn {TOPIC}:t --output text
sns publish --topic {TOPIC}:t --message file://body.txt \
    --message-attributes 'kind={{DataType=String,StringValue=paid}},b={{DataType=Binary,BinaryValue=raw}}'
sqs receive-message --queue-url $URL/q --message-attribute-names All # sorted
sns publish-batch --topic-arn {TOPIC}:t --publish-batch-request-entries Id=1,Message=a 'Id=2,Message=b,Subject=--x y'
sns publish --topic-arn {TOPIC}:missing --message x
"""
# What differs between two servers: ids, and receipt handles.
VARYING = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?!eyJ)[A-Za-z0-9+/=_-]{60,}")

Outcome = tuple[int, str, str]


def real(arguments: list[str]) -> Outcome:
    with tempfile.TemporaryFile("w+", encoding="utf-8") as out, tempfile.TemporaryFile("w+", encoding="utf-8") as err:
        child = os.fork()
        if child == 0:
            os.dup2(out.fileno(), 1)
            os.dup2(err.fileno(), 2)
            code = 70
            try:
                code = DRIVER.main(arguments) or 0
            except SystemExit as end:
                code = int(end.code or 0)
            finally:
                sys.stdout.flush()
                sys.stderr.flush()
                os._exit(code)
        status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        out.seek(0)
        err.seek(0)
        return status, out.read(), err.read()


def ours(arguments: list[str]) -> Outcome:
    # With a real CLI in PATH, awslocal would leave `sts help` to that one.
    alone = {**os.environ, "PATH": FOLDER}
    done = subprocess.run([AWSLOCAL, *arguments], capture_output=True, encoding="utf-8", check=False, env=alone)
    return done.returncode, done.stdout, done.stderr


def compare(commands: str) -> None:
    last = ["", ""]
    differences = []
    for line in commands.replace("\\\n", " ").strip().splitlines():
        seen = []
        for side, (run, url) in enumerate([(real, REAL_URL), (ours, OUR_URL)]):
            words = [word.replace("$URL", f"{url}/000000000000").replace("$LAST", last[side]) for word in shlex.split(line, True)]
            code, out, err = run([*words, "--endpoint-url", url])
            if "--output text" in line:
                last[side] = out.strip()
            assert bool(code) == bool(err), (line, code, err)
            if line.endswith("# sorted"):
                out = json.dumps(json.loads(out), sort_keys=True)
            # Refusals of the server must be the same to the letter; other errors are in each program's own words.
            refusal = err if "An error occurred" in err else ""
            seen.append((code, VARYING.sub("ID", out.replace(url, "URL")), refusal))
        if seen[0] != seen[1]:
            differences.append(f"{line}\n  aws:      {seen[0]}\n  awslocal: {seen[1]}")
    assert not differences, "\n".join(differences)


def compare_tables() -> None:
    """Every action has the options that the real CLI has, with the same fields at every depth."""
    generator = importlib.import_module("botocore.utils").ArgumentGenerator()
    for service in ["sqs", "sns", "sts"]:
        operations = DRIVER._get_command_table()[service]._get_command_table()
        for name in ours([service, "help"])[1].split():
            shape = operations[name]._operation_model.input_shape
            skeleton = json.loads(ours([service, name, "--generate-cli-skeleton"])[1] or "{}")
            # A known difference: for an enumeration, the real CLI shows one of its values, and awslocal an empty string.
            theirs = re.sub(r'\["\w+"\]', '[""]', json.dumps(generator.generate_skeleton(shape)))
            assert skeleton == json.loads(theirs), (service, name, skeleton)
            options = set(re.findall(r"--(\S+)", ours([service, name, "help"])[1]))
            assert options == set(operations[name].arg_table), (service, name, options)


REAL_URL, _, OUR_URL, AWSLOCAL, FOLDER, PART = sys.argv[1:]
os.chdir(FOLDER)
os.environ.update(AWS_ACCESS_KEY_ID="test", AWS_SECRET_ACCESS_KEY="test", AWS_DEFAULT_REGION="us-east-1")
for file, content in FILES.items():
    Path(file).write_text(content, encoding="utf-8")
DRIVER = importlib.import_module("awscli.clidriver").create_clidriver()
# Loads the data files once, before the forks.
for warmed in ["sqs", "sns", "sts"]:
    DRIVER.session.create_client(warmed, endpoint_url=REAL_URL)
    DRIVER._get_command_table()[warmed]._get_command_table()
gc.disable()
if PART == "tables":
    compare_tables()
else:
    compare({"sqs": SQS, "sns": SNS}[PART])
