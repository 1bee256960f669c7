// The producers and consumers of one queue in the demo scene.

const batches = (items) => Array.from({ length: Math.ceil(items.length / 10) }, (_, at) => items.slice(at * 10, at * 10 + 10));

/** Spreads a number over 0 to 1, the same in every run. */
const scatter = (number) => Math.abs(Math.sin(number * 12.9898) * 43758.5453) % 1;

class Traffic {
  /** `plan` has the queue's `name`, and the fields that `QUEUES` in scene.cjs explains. */
  constructor(account, plan) {
    Object.assign(this, { account, plan, sent: 0, visible: 0, held: [], owed: { sends: 0, takes: 0 } });
  }

  call(action, input) {
    return this.account.sqs(action, { QueueUrl: this.plan.name, ...input });
  }

  async batch(action, entries) {
    for (const batch of batches(entries)) {
      const { Failed = [] } = await this.call(action, { Entries: batch.map((entry, at) => ({ Id: `${at}`, ...entry })) });
      if (Failed.length > 0) throw new Error(`${action} on ${this.plan.name}: ${JSON.stringify(Failed[0])}`);
    }
  }

  message(number) {
    const total = { amount: (scatter(number) * 400 + 5).toFixed(2), currency: "EUR" };
    const customer = `c-${1000 + Math.floor(scatter(number + 0.5) * 9000)}`;
    const text = (StringValue) => ({ DataType: "String", StringValue });
    return {
      MessageBody: JSON.stringify({ [this.plan.about ?? "order"]: 20480 + number, customer, total }),
      MessageAttributes: { kind: text(number % 7 ? "new" : "refund"), shop: text(number % 3 ? "web" : "app") },
      ...(this.plan.name.endsWith(".fifo") && { MessageGroupId: customer, MessageDeduplicationId: `${number}` }),
    };
  }

  async send(count, more) {
    const entries = Array.from({ length: count }, () => ({ ...this.message(++this.sent), ...more }));
    await this.batch("SendMessageBatch", entries);
    if (!more?.DelaySeconds) this.visible += count;
  }

  async receive(count) {
    const handles = [];
    while (handles.length < count) {
      const input = { MaxNumberOfMessages: Math.min(10, count - handles.length), VisibilityTimeout: 3600 };
      const { Messages = [] } = await this.call("ReceiveMessage", input);
      if (Messages.length === 0) break;
      handles.push(...Messages.map(({ ReceiptHandle }) => ({ ReceiptHandle })));
    }
    return handles;
  }

  /** Sends messages on which consumers fail until they are dead letters. */
  async poison(count) {
    await this.batch("DeleteMessageBatch", await this.receive(Infinity));
    await this.send(count);
    for (let failed; (failed = await this.receive(Infinity)).length > 0; ) {
      await this.batch("ChangeMessageVisibilityBatch", failed.map((handle) => ({ ...handle, VisibilityTimeout: 0 })));
    }
    this.visible = 0;
  }

  /** Does the work of `seconds` that end `ago` minutes before the present. */
  async work(ago, seconds) {
    const { sends = 0, takes = 1000, lag = 0, holds = 0 } = this.plan;
    const due = (kind, rate) => {
      const swing = 1 + 0.2 * Math.sin(ago / 7 + this.plan.name.length) + 0.2 * (scatter(this.sent + ago) - 0.5);
      const owed = this.owed[kind] + (typeof rate === "function" ? rate(ago) : rate) * seconds * swing;
      this.owed[kind] = owed % 1;
      return Math.floor(owed);
    };
    await this.send(due("sends", sends));
    const wanted = due("takes", takes);
    const taken = await this.receive(Math.min(wanted, this.visible - Math.round(lag * (0.5 + scatter(this.sent)))));
    this.visible -= taken.length;
    this.held.push(...taken);
    const stopped = typeof takes === "function" && takes(ago) === 0;
    await this.batch("DeleteMessageBatch", this.held.splice(0, this.held.length - (stopped ? 0 : holds)));
  }
}

exports.Traffic = Traffic;
