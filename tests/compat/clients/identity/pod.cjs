// Passes a message through the queue `orders`, and prints who sent it: node pod.cjs environment|beside-aws
const { SQS } = require("@aws-sdk/client-sqs");
const { fromTokenFile } = require("@aws-sdk/credential-provider-web-identity");

function besideAws() {
  const server = { endpoint: process.env.HOLDFAST_ENDPOINT, region: "us-east-1" };
  const credentials = fromTokenFile({
    roleArn: process.env.HOLDFAST_ROLE_ARN,
    webIdentityTokenFile: process.env.HOLDFAST_WEB_IDENTITY_TOKEN_FILE,
    clientConfig: server,
  });
  const sqs = new SQS({ ...server, credentials });
  return sqs;
}

async function main() {
  const sqs = process.argv[2] === "beside-aws" ? besideAws() : new SQS();
  const { QueueUrl } = await sqs.getQueueUrl({ QueueName: "orders" });
  await sqs.sendMessage({ QueueUrl, MessageBody: "JavaScript" });
  const { Messages } = await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 20, MessageSystemAttributeNames: ["SenderId"] });
  await sqs.deleteMessage({ QueueUrl, ReceiptHandle: Messages[0].ReceiptHandle });
  console.log(Messages[0].Body, "sent by", Messages[0].Attributes.SenderId);
}

main();
