// SNS through @aws-sdk/client-sns: node sns_flows.cjs ENDPOINT CONTROL KEY SECRET ACCOUNT ROUND
// Each round publishes signed messages, and verifies them together with those of the rounds before.
"use strict";

const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { SNS, NotFoundException } = require("@aws-sdk/client-sns");
const { SQS } = require("@aws-sdk/client-sqs");

const [endpoint, , accessKeyId, secretAccessKey, account, round] = process.argv.slice(2);
const options = { endpoint, region: "us-east-1", credentials: { accessKeyId, secretAccessKey }, maxAttempts: 1 };
const [sns, sqs] = [new SNS(options), new SQS(options)];
const SIGNED = ["Message", "MessageId", "Subject", "Timestamp", "TopicArn", "Type"];

async function main() {
  const { TopicArn } = await sns.createTopic({ Name: "signed", Tags: [], Attributes: {} });
  const { QueueUrl } = await sqs.createQueue({ QueueName: "signed" });
  const Attributes = { FilterPolicyScope: "MessageBody", FilterPolicy: '{"text":[{"prefix":"é"}]}' };
  await sns.subscribe({ TopicArn, Protocol: "sqs", Endpoint: `arn:aws:sqs:us-east-1:${account}:signed`, Attributes });
  assert.equal((await sns.listSubscriptionsByTopic({ TopicArn })).Subscriptions.length, 1);
  await assert.rejects(sns.publish({ TopicArn: `${TopicArn}-not`, Message: "m" }), NotFoundException);

  const Message = '{"text":\n"é <&>"}';
  const entries = [{ Id: "a", Message }, { Id: "b", Message, Subject: "s" }, { Id: "c", Message: "filtered" }];
  for (const version of ["1", "2"]) {
    await sns.setTopicAttributes({ TopicArn, AttributeName: "SignatureVersion", AttributeValue: version });
    const { Successful, Failed } = await sns.publishBatch({ TopicArn, PublishBatchRequestEntries: entries });
    assert.deepEqual([Successful.map((one) => one.Id), Failed], [["a", "b", "c"], []]);
  }

  const { Messages } = await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10, VisibilityTimeout: 0 });
  const envelopes = Messages.map((message) => JSON.parse(message.Body));
  assert.equal(envelopes.map((one) => one.SignatureVersion).sort().join(""), "11".repeat(round) + "22".repeat(round));
  assert.equal(new Set(envelopes.map((one) => one.SigningCertURL)).size, 1, "the key stays the same");
  const { publicKey } = new crypto.X509Certificate(await (await fetch(envelopes[0].SigningCertURL)).text());
  for (const envelope of envelopes) {
    const text = SIGNED.filter((name) => name in envelope).map((name) => `${name}\n${envelope[name]}\n`).join("");
    const hash = envelope.SignatureVersion === "1" ? "sha1" : "sha256";
    assert.equal(envelope.Message, Message);
    assert.ok(crypto.verify(hash, Buffer.from(text), publicKey, Buffer.from(envelope.Signature, "base64")), text);
  }
  assert.equal((await fetch(`${endpoint}/SimpleNotificationService-00.pem`)).status, 404);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
