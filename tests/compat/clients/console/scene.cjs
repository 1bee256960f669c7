// Fills an empty server with a scene to look at: two accounts whose queues, topics and jobs show every kind of trouble.
//
//     node scene.cjs SQS_URL CONTROL_URL [ADMIN_TOKEN]
//
// With `--dev` there is no token, and the server's clock is advanced through an hour of traffic. Then the traffic goes on until Ctrl-C.
const { setTimeout: sleep } = require("node:timers/promises");
const { connect } = require("./api.cjs");
const { pastJobs, presentJobs, workflow } = require("./jobs.cjs");
const { Traffic } = require("./traffic.cjs");

const ACCOUNTS = { shop: "200000000001", media: "200000000002" };

// `sends` and `takes` are messages a second, or functions of the minutes before the present. Without `takes`, consumers keep up but
// for about `lag` messages. They have `holds` messages in flight. A queue comes after its dead-letter queue.
const QUEUES = {
  shop: [
    { name: "orders-dlq" },
    { name: "callbacks-dlq" },
    { name: "invoices", about: "invoice", sends: 2.4, takes: (ago) => (ago > 52 ? 9 : 0), retention: 5400, tags: { team: "billing", env: "production" } },
    { name: "orders", sends: 8, lag: 24, holds: 12, dead: ["orders-dlq", 5], tags: { team: "checkout" } },
    { name: "returns", sends: 0.3, holds: 1, dead: ["orders-dlq", 3] },
    { name: "emails-bulk", about: "email", takes: 5, holds: 50 },
    { name: "callbacks", sends: 1.8, lag: 9, holds: 6, dead: ["callbacks-dlq", 2] },
    { name: "search-index", about: "product", sends: 4, lag: 12, holds: 8 },
    { name: "stock-sync", about: "product", sends: 1.2, lag: 4, holds: 2 },
    { name: "payments.fifo", about: "payment", sends: 1.1, lag: 3 },
    { name: "reminders" },
    { name: "refunds" },
    { name: "audit" },
    { name: "exports" },
  ],
  media: [
    { name: "video-transcode", about: "video", sends: 1.6, takes: 0.9, holds: 16 },
    { name: "partner-feed", about: "article", sends: 0.4, takes: (ago) => (ago > 16 ? 9 : 0) },
    { name: "thumbnails", about: "image", sends: 3, lag: 14, holds: 9 },
    { name: "image-moderation", about: "image", sends: 0.7, lag: 2, holds: 3 },
    { name: "push-notifications", about: "notice", sends: 2.2, lag: 5, holds: 4 },
    { name: "subtitles" },
  ],
};

async function createAccounts(api) {
  for (const [name, account] of Object.entries(ACCOUNTS)) await api.call("POST", "/tenants", { account, name });
  await api.call("POST", "/tenants/shop/keys", { label: "checkout service", scopes: ["send:orders*", "recv:orders"], expires_in_seconds: 12 * 86400 });
  await api.call("POST", "/tenants/shop/keys", { label: "Terraform" });
  await api.call("POST", "/tenants/media/keys", { label: "transcoder", scopes: ["recv:video-*"] });
}

async function createQueues(api) {
  const queues = {};
  for (const [tenant, plans] of Object.entries(QUEUES)) {
    const account = api.account(ACCOUNTS[tenant]);
    for (const plan of plans) {
      const { name, dead, retention, tags } = plan;
      const Attributes = {
        ...(name.endsWith(".fifo") && { FifoQueue: "true" }),
        ...(retention && { MessageRetentionPeriod: `${retention}` }),
        ...(dead && { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: account.arn(dead[0]), maxReceiveCount: dead[1] }) }),
      };
      await account.sqs("CreateQueue", { QueueName: name, Attributes, tags });
      queues[name] = new Traffic(account, plan);
    }
  }
  return queues;
}

async function createTopic(account, name, filters) {
  await account.sns("CreateTopic", { Name: name });
  for (const [queue, filter] of Object.entries(filters)) {
    await account.sns("Subscribe", {
      TopicArn: account.arn(name, "sns"),
      Protocol: "sqs",
      Endpoint: account.arn(queue),
      "Attributes.entry.1.key": "RawMessageDelivery",
      "Attributes.entry.1.value": "true",
      ...(filter && { "Attributes.entry.2.key": "FilterPolicy", "Attributes.entry.2.value": JSON.stringify(filter) }),
    });
  }
}

/** Publishes what one subscription takes and the other filters out. */
async function publishUploads(account) {
  for (const [number, type] of ["image", "image", "video"].entries()) {
    await account.sns("Publish", {
      TopicArn: account.arn("uploads", "sns"),
      Message: JSON.stringify({ upload: 7001 + number, type }),
      "MessageAttributes.entry.1.Name": "type",
      "MessageAttributes.entry.1.Value.DataType": "String",
      "MessageAttributes.entry.1.Value.StringValue": type,
    });
  }
}

/** Plays the last `minutes` with `share` of the traffic, and returns a function that continues it in real time until a signal. */
async function fill(api, { minutes = 60, share = 1 } = {}) {
  await createAccounts(api);
  const queues = await createQueues(api);
  const [shop, media] = Object.values(ACCOUNTS).map(api.account);
  await createTopic(shop, "order-events", { orders: { kind: ["new"] }, refunds: { kind: ["refund"] }, audit: null });
  await createTopic(media, "uploads", { thumbnails: { type: ["image"] }, "video-transcode": { type: ["video"] } });
  // A timeline shows real time, which advancing the clock does not change.
  await pastJobs(shop, (seconds) => (api.token || share === 1 ? sleep(seconds * 1000) : api.advance(seconds)));

  // What happens once, by the minutes before the present.
  const events = [
    [60, () => queues.callbacks.poison(41)],
    [35, () => queues.returns.poison(1)],
    [22, () => queues["emails-bulk"].send(Math.ceil(9000 * share))],
    [16, () => api.call("POST", "/queues/media/partner-feed/pause")],
    [6, () => queues.orders.poison(4)],
    [4, () => queues.orders.poison(7)],
    [1, () => queues.reminders.send(Math.ceil(180 * share), { DelaySeconds: 900 })],
  ];
  const work = (ago, seconds) => Promise.all(Object.values(queues).map((queue) => queue.work(ago, seconds * share)));
  for (let left = minutes * 60; left > 0; ) {
    // The history has steps of 10 s for the last 15 minutes.
    const seconds = left > 900 || share < 1 ? 60 : 10;
    left -= seconds;
    if (!api.token) await api.advance(seconds);
    while (events[0]?.[0] * 60 >= left) await events.shift()[1]();
    await work(left / 60, seconds);
    await api.call("GET", "/queues?max=1");
  }
  await presentJobs(shop);
  await workflow(media);
  await publishUploads(media);
  await api.call("PATCH", "/tenants/shop", { quotas: { queues: 200, messages: 1e6, bytes: 2 ** 30, requests_per_second: 500 } });
  await api.call("PATCH", "/tenants/media", { quotas: { queues: 50, bytes: 2 ** 28 } });

  return async (signal) => {
    for (let last = Date.now(); !signal?.aborted; await sleep(500)) {
      const seconds = (Date.now() - last) / 1000;
      last += seconds * 1000;
      await work(0, seconds);
    }
  };
}

module.exports = { ACCOUNTS, fill };

if (require.main === module) {
  const api = connect(...process.argv.slice(2));
  fill(api, api.token ? { minutes: 5, share: 0.1 } : {}).then((goOn) => {
    console.log(`The scene is at ${api.controlUrl}/console/`);
    return goOn();
  });
}
