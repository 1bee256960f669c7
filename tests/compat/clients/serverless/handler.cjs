// The function that `serverless offline` calls with each batch.

/** @param {{ Records: { body: string }[] }} event */
async function record(event) {
  for (const message of event.Records) {
    console.log(`handled ${message.body}`);
  }
}

module.exports = { record };
