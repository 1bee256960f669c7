// Topics: from an empty server to the demo scene.
const assert = require("node:assert/strict");
const { createServer } = require("node:http");
const { test } = require("node:test");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits, assertGoodDialog } = require("../looks.cjs");
const { fill } = require("../scene.cjs");
const { shell } = require("../shell.cjs");

const DENY_ALL = '{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage"}}';
/** The paths of the requests to the webhooks. The SNS endpoint never confirms, and the other fails. */
const requested = [];
const receiver = createServer((request, response) => {
  requested.push(request.url);
  response.writeHead(request.url == "/sns" ? 200 : 500, { connection: "close" }).end();
}).listen(0, "127.0.0.1").unref();
const rowOf = (page, name) => page.rows("sales").filter({ hasText: name });

async function settingsOf(name) {
  const { subscriptions } = await api.call("GET", "/topics/000000000000/sales/subscriptions");
  const { filter, filter_scope, raw, dead_letter_queue } = subscriptions.find(({ target }) => target == name);
  return [filter, filter_scope, raw, dead_letter_queue];
}

visit("the commands of the empty screen deliver a message", async (page) => {
  await page.open("/topics");
  assert.match(shell(await page.main.locator("pre").innerText()), /delivered to 1 of 1/);
  await page.role("link", "order-events").click();
  await page.sees("delivered to 1 of 1");
  await page.choose("Delete…");
  await page.dialog.getByRole("textbox").fill("order-events");
  await page.submit("Delete");
  await page.sees("No topics yet");
}, { failing: /404/ });

visit("at most four actions from the home page show why a publish was filtered out or dropped", async (page) => {
  shell(`holdfast topic create sales
    holdfast sub create sales billing --create --filter '{"total":[{"numeric":[">",10]}]}'
    holdfast sub create sales review --create --scope body --filter '{"note":["urgent"]}'
    holdfast queue create analytics --attribute 'Policy=${DENY_ALL}'
    holdfast sub create sales analytics
    holdfast sub create sales archive --create
    holdfast queue delete archive --yes
    holdfast topic publish sales '{"note":"<img src=x>"}' --attr total=12 && exit 1 || test $? = 3`);
  await page.open("/");
  let actions = 0;
  await page.exposeFunction("countAction", () => actions++);
  await page.locator("body").evaluate((body) => {
    for (const kind of ["pointerdown", "keydown"]) body.addEventListener(kind, () => globalThis.countAction(), true);
  });
  await page.role("link", "Topics").click();
  await page.sees("1 dropped: denied by the queue's policy", rowOf(page, "analytics"));
  await page.sees("1 dropped: the queue does not exist", rowOf(page, "archive"));
  assert.equal(await rowOf(page, "active").count(), 2);
  await page.sees("on attributes", rowOf(page, "billing"));
  await page.sees("on body", rowOf(page, "review"));
  await page.sees("1 message published since");
  await page.role("link", "Recent publishes").press("Enter");
  const recent = page.role("table", "Recent publishes");
  for (const cause of ["delivered to 0 of 4", "total is a String; numeric needs a Number", 'note is "<img src=x>"', "denied by", "does not exist"]) {
    await page.sees(cause, recent);
  }
  await eventually(() => actions, 2);
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await page.sees("0 delivered, 1 filtered out");
  await assertFits(page);
});

visit("causes are translated", async (page) => {
  await page.open("/topics/000000000000/sales");
  await page.sees("total es String; numeric necesita Number");
}, { locale: "es" });

visit("the ARN is copied, and a publish says where it went", async (page) => {
  await page.open("/topics");
  await page.push("Copy ARN");
  await eventually(() => page.evaluate("navigator.clipboard.readText()"), "arn:aws:sns:us-east-1:000000000000:sales");
  await page.choose("Publish…");
  await page.field("Body").fill('{"note":"urgent"}');
  await page.submit("Publish");
  await page.sees("delivered to 1 of 4", page);

  await page.push("New topic");
  await page.field("Name").fill("sales");
  await page.submit("Create");
  await page.sees("Topic sales already exists.", page);
}, { permissions: ["clipboard-read", "clipboard-write"] });

visit("a misspelt queue is not subscribed, and a pasted URL or ARN is a queue", async (page) => {
  await page.open("/topics");
  await page.push("Subscribe…");
  await page.field("Queue or webhook URL").fill("biling");
  await eventually(() => page.locator("#queues-to option").allTextContents(), ["billing"]);
  await page.push("Subscribe", page.dialog);
  await page.sees("Queue biling does not exist. Did you mean billing?", page.dialog);
  assert.doesNotMatch(shell("holdfast sub list"), /biling/);

  const account = api.account("000000000000");
  const { QueueUrl } = await account.sqs("CreateQueue", { QueueName: "pasted" });
  await page.field("Queue or webhook URL").fill(QueueUrl.replace(account.id, "200000000009"));
  await page.push("Subscribe", page.dialog);
  await page.sees("a queue in the topic's account", page.dialog);

  await page.field("Queue or webhook URL").fill(` ${QueueUrl} `);
  await page.field("Dead-letter queue").fill(account.arn("review"));
  await page.submit("Subscribe");
  await page.sees("Subscribed pasted.", page);
  assert.deepEqual(await settingsOf("pasted"), [null, null, false, "review"]);
}, { failing: /400/ });

visit("a subscription is edited whole or not at all", async (page) => {
  const [before, nested] = [await settingsOf("billing"), '{"order":{"total":[12]}}'];
  await page.open("/topics");
  await page.role("button", "Edit…", rowOf(page, "billing")).press("Enter");
  assert.equal(await page.field("Filter policy").inputValue(), before[0]);
  await page.field("Filter policy").fill(nested);
  await page.field("Raw message delivery").check();
  await page.field("Dead-letter queue").fill("billing-dlq");
  await page.field("Create missing queues").check();
  await page.push("Save");
  await page.sees("nested filter policy", page.dialog);
  await assertGoodDialog(page);
  assert.deepEqual(await settingsOf("billing"), before);
  assert.doesNotMatch(shell("holdfast queue list"), /billing-dlq/);
  await page.field("Filter policy scope").selectOption("Message body");
  await page.submit("Save");
  assert.deepEqual(await settingsOf("billing"), [nested, "body", true, "billing-dlq"]);
  assert.match(shell("holdfast queue list"), /billing-dlq/);
  await page.sees(nested);
  await page.push("Edit…", rowOf(page, "billing"));
  await page.field("Filter policy").fill("");
  await page.field("Dead-letter queue").fill("");
  await page.submit("Save");
  assert.deepEqual(await settingsOf("billing"), [null, null, true, null]);
}, { failing: /400/ });

visit("a URL becomes a plain webhook unless an SNS subscription is chosen", async (page) => {
  const hook = `http://127.0.0.1:${receiver.address().port}`;
  shell("holdfast topic create signups");
  await page.open("/topics/000000000000/signups");
  await page.push("Subscribe…");
  await page.field("Queue or webhook URL").fill(`${hook}/hooks/123456789012/orders`);
  await page.field("Webhook type").waitFor();
  await page.field("Queue or webhook URL").fill(`${hook}/plain`);
  await page.field("Filter policy").fill('{"kind":["trial"]}');
  await assertGoodDialog(page);
  await page.submit("Subscribe");

  await page.push("Subscribe…");
  await page.field("Queue or webhook URL").fill(`${hook}/sns`);
  await page.field("Webhook type").selectOption("SNS subscription");
  await page.submit("Subscribe");

  const { subscriptions } = await api.call("GET", "/topics/000000000000/signups/subscriptions");
  const filters = Object.fromEntries(subscriptions.map(({ protocol, filter }) => [protocol, filter]));
  assert.deepEqual(filters, { webhook: '{"kind":["trial"]}', http: null });

  await page.push("Resend confirmation…");
  await page.submit("Resend confirmation");
  await eventually(() => requested.filter((path) => path == "/sns").length, 2);
});

visit("a webhook shows its real state, and its topic's deletion names the waiting messages", async (page) => {
  const { subscriptions } = await api.call("GET", "/topics/000000000000/signups/subscriptions");
  await api.call("POST", `/queues/000000000000/${subscriptions.find(({ protocol }) => protocol == "webhook").queue}/pause`);
  await page.open("/topics/000000000000/signups");
  await page.choose("Publish…");
  await page.field("Body").fill("ann");
  await page.field("Attribute").fill("kind");
  await page.field("Value").first().fill("trial");
  await page.submit("Publish");
  await page.sees(/^Published .*: queued for 1 of 1$/, page);
  await page.sees("queue paused · 1 waiting");

  await page.choose("Delete…");
  await page.sees("1 message that waits for a webhook", page.dialog);
  shell("holdfast topic publish signups bob --attr kind=trial");
  await page.field("Type signups to confirm").fill("signups");
  await page.push("Delete", page.dialog);
  await page.sees("2 messages that wait for a webhook", page.dialog);
  await assertGoodDialog(page);

  shell("holdfast topic publish signups eve --attr kind=trial");
  await page.field("Also drop messages that arrive meanwhile").check();
  await page.submit("Delete");
  await page.sees("Deleted topic signups.", page);
}, { failing: /404|412/ });

test("the demo scene fills the server", () => fill(api, { minutes: 1, share: 0.02 }));

visit("a message is tried on a topic without being published", async (page) => {
  const topic = page.role("region", "order-events");
  const published = async () => (await api.call("GET", "/topics?text=order-events")).topics[0].published_total;
  await page.open("/topics");
  await page.push("Subscribe…", topic);
  await page.field("Queue or webhook URL").fill("reminders");
  await page.field("Filter policy").fill('{"kind":["<b>late</b>"]}');
  await assertGoodDialog(page);
  await page.submit("Subscribe");
  await page.sees("<b>late</b>", topic);
  await page.push("Try a message", topic);
  await page.field("Attribute").fill("kind");
  await page.field("Value").first().fill("refund");
  await page.push("Try");
  await page.sees('kind is "refund", which does not match', page.dialog);
  const results = await page.dialog.locator("dt").evaluateAll((terms) => terms.map((it) => [it.innerText, /delivered/.test(it.nextElementSibling.innerText)]));
  assert.deepEqual(Object.fromEntries(results), { orders: false, refunds: true, audit: true, reminders: false });
  await assertGoodDialog(page);
  assert.equal(await published(), 0);
});

visit("a replay offers the archive's start and shows its count, and a shorter retention shows what it deletes", async (page) => {
  shell("holdfast topic create ledger");
  await page.open("/topics/000000000000/ledger");
  await page.push("Turn on…");
  await page.submit("Save");
  await page.sees("7 days");

  shell(`holdfast sub create ledger books --create
    holdfast topic publish ledger first`);
  await page.push("Replay…");
  await page.field("Start").fill("1h");
  await page.push("Count messages", page.dialog);
  await page.push(/^Start with the archive, at /, page.dialog);
  await page.push("Count messages", page.dialog);
  await page.getByText("1 message will be replayed.").waitFor();
  const { archive } = await api.call("GET", "/topics/000000000000/ledger/subscriptions");
  assert.deepEqual(archive.replays, []);

  // A message that is published after the count is not replayed.
  shell("holdfast topic publish ledger second");
  await page.submit("Replay");
  await page.sees("replay done");
  const after = await api.call("GET", "/topics/000000000000/ledger/subscriptions");
  assert.equal(after.archive.replays[0].total, 1);

  await api.advance(120);
  await page.push("Edit retention…");
  await page.field("Retention").fill("1m");
  await page.push("Save");
  await page.sees("2 archived messages are deleted.", page);
  await page.submit("Shorten to 1m");
  await page.sees("The archive keeps messages for 1 min.", page);
}, { failing: /400/ });
