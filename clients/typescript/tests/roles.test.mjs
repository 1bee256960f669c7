// Clients and workers with a role. tests/compat/tests/it/clients/identity/libraries.rs starts a server that trusts TEST_TOKENS.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { inspect } from "node:util";
import { Client, Worker } from "holdfast-queue";
import { startServer } from "holdfast-queue/testing";
import { LIMIT, behindProxy, gate, refusal, until } from "./harness.mjs";

const { HOLDFAST_ENDPOINT: SERVER, TEST_ROLES_URL: ROLES, TEST_ADMIN_TOKEN, TEST_TOKENS } = process.env;
const [FIRST, SECOND] = TEST_TOKENS.split(" ");
const QUEUE = "orders";

async function operate(method, url, body) {
  const answer = await fetch(url, { method, body: JSON.stringify(body), headers: { authorization: `Bearer ${TEST_ADMIN_TOKEN}`, "content-type": "application/json" } });
  assert.ok(answer.ok, `${method} ${url}: ${answer.status}`);
  return answer.json();
}

/** Returns a role of its own, with a token file and a proxy. `sts` and `others` answer the proxy's calls, and can be replaced. */
async function newRole(t) {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-role-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const [name, file] = [`r${randomUUID()}`, join(folder, "token")];
  const { calls, endpoint } = await behindProxy((call, forward) => (call.fields.WebIdentityToken ? role.sts : role.others)(forward));
  const role = {
    name,
    file,
    endpoint,
    sts: (forward) => forward(),
    others: (forward) => forward(),
    create: () => operate("POST", ROLES, { name, issuer: "k8s", subjects: ["system:serviceaccount:shop:*"] }),
    delete: () => operate("DELETE", `${ROLES}/${name}`),
    write: (text) => (writeFileSync(`${file}.new`, text), renameSync(`${file}.new`, file)),
    client: (options) => new Client({ endpoint, roleArn: role.arn, webIdentityTokenFile: file, ...options }),
    forms: () => calls.map((call) => call.fields).filter((fields) => fields.WebIdentityToken),
  };
  role.arn = (await role.create()).arn;
  role.write(`${FIRST}\n`);
  return role;
}

const stsError = (status, code) => [status, `<ErrorResponse><Error><Code>${code}</Code><Message>no</Message></Error></ErrorResponse>`];

/** Makes a client while these variables are set. */
function clientWith(variables, options) {
  Object.assign(process.env, variables);
  try {
    return new Client(options);
  } finally {
    for (const name of Object.keys(variables)) delete process.env[name];
  }
}

describe("roles", { concurrency: true }, () => {
  test("the heartbeat thread renews its session with a replaced token", async (t) => {
    const role = await newRole(t);
    const submitter = role.client({ endpoint: SERVER });
    await submitter.createQueue(role.name);
    const job = await submitter.submit(role.name, { kind: "long", maxAttempts: 1 });
    role.sts = async (forward) => {
      const [status, page] = await forward();
      return [status, page.replace(/(?<=<Expiration>)[^<]+/, new Date(Date.now() + 1000).toISOString())];
    };
    const handler = async ({ checkpoint, attempt }) => {
      role.write(`\ufeff${SECOND}\r\n`);
      await until(async () => (await checkpoint("busy"), role.forms().filter((form) => form.WebIdentityToken === SECOND).length >= 2));
      return attempt;
    };
    await new Worker(role.client(), role.name).on("long", handler, { output: true }).drain();
    assert.equal(await job.result(LIMIT), 1);
    assert.deepEqual([role.forms()[0].WebIdentityToken, role.forms()[0].RoleSessionName], [FIRST, `holdfast-${process.pid}`]);
  });

  test("a worker outlives an outage of STS and a recreated role, but not a deleted one", async (t) => {
    const role = await newRole(t);
    const answers = [[503, "busy"], stsError(400, "IDPCommunicationError")];
    role.sts = (forward) => answers.shift() ?? forward();
    const submitter = role.client({ endpoint: SERVER });
    await submitter.createQueue(role.name);
    const worker = new Worker(role.client(), role.name, { log() {} }).on("echo", (job) => job.payload, { output: true });
    const ended = worker.run().catch((error) => error);
    t.after(() => worker.stop());
    const echo = async (payload) => assert.equal(await (await submitter.submit(role.name, { kind: "echo", payload })).result(LIMIT), payload);
    await echo(1);
    const recreated = gate();
    role.sts = (forward) => recreated.then(forward);
    await role.delete();
    await role.create();
    recreated.open();
    await echo(2);
    assert.equal(role.forms().length, 4);
    await role.delete();
    assert.equal((await ended).code, "AccessDenied");
  });

  test("all calls and clients share one renewal, and renewals are a second apart", async (t) => {
    const role = await newRole(t);
    const calls = () => Promise.all(Array.from({ length: 20 }, () => role.client({ roleSessionName: "web", basic: true }).limits(QUEUE)));
    const began = performance.now();
    await calls();
    assert.deepEqual(role.forms().map((form) => form.RoleSessionName), ["web"]);
    await role.delete();
    await role.create();
    await calls();
    assert.ok(performance.now() - began >= 999);
    role.others = () => refusal(403, "access_denied", "No.");
    await assert.rejects(calls(), { code: "access_denied" });
    assert.equal(role.forms().length, 2, "a denied call renews nothing");
  });

  test("the token is sent only where it is meant to go", async (t) => {
    const role = await newRole(t);
    const { endpoint } = role;
    const aws = { AWS_ROLE_ARN: role.arn, AWS_WEB_IDENTITY_TOKEN_FILE: role.file };
    const ours = { HOLDFAST_ROLE_ARN: role.arn, HOLDFAST_WEB_IDENTITY_TOKEN_FILE: role.file };
    const awsKey = { AWS_ACCESS_KEY_ID: "unknown", AWS_SECRET_ACCESS_KEY: "x" };
    const ignored = [
      aws,
      { ...aws, AWS_ENDPOINT_URL_STS: endpoint.replace("127.0.0.1", "sts.invalid"), AWS_ENDPOINT_URL: endpoint },
      { ...aws, AWS_ENDPOINT_URL_STS: SERVER },
      { ...aws, AWS_ENDPOINT_URL_STS: "http://[no:port" },
      { ...aws, ...awsKey, AWS_ENDPOINT_URL_STS: endpoint },
      { ...ours, HOLDFAST_ACCESS_KEY_ID: "unknown", HOLDFAST_SECRET_ACCESS_KEY: "x" },
    ];
    for (const variables of ignored) await assert.rejects(clientWith(variables, { endpoint }).limits(QUEUE), { code: "access_denied" });
    assert.deepEqual(role.forms(), []);
    const used = {
      sts: { ...aws, AWS_ENDPOINT_URL_STS: `${endpoint}/` },
      all: { ...aws, AWS_ENDPOINT_URL: endpoint },
      ours: { ...ours, ...awsKey, AWS_ROLE_ARN: "arn:aws:iam::111111111111:role/other" },
    };
    for (const [name, variables] of Object.entries(used)) await clientWith({ ...variables, AWS_ROLE_SESSION_NAME: name }, { endpoint }).limits(QUEUE);
    assert.deepEqual(role.forms().map((form) => form.RoleSessionName), Object.keys(used));
  });

  test("a temporary key is signed with its token", async (t) => {
    const role = await newRole(t);
    const form = { Action: "AssumeRoleWithWebIdentity", Version: "2011-06-15", RoleArn: role.arn, RoleSessionName: "by-hand", WebIdentityToken: FIRST };
    const answer = await (await fetch(SERVER, { method: "POST", body: new URLSearchParams(form) })).text();
    const [accessKeyId, secretAccessKey, sessionToken] = ["AccessKeyId", "SecretAccessKey", "SessionToken"].map((name) => answer.match(`<${name}>(.*?)<`)[1]);
    await new Client({ accessKeyId, secretAccessKey, sessionToken, basic: true }).submit(QUEUE, { kind: "k" });
    await assert.rejects(new Client({ accessKeyId, secretAccessKey }).limits(QUEUE), { code: "access_denied" });
    await clientWith({ AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN: `${sessionToken}\r` }).createQueue(role.name);
  });

  test("a bad token ends a worker with its cause", async (t) => {
    const cases = [
      [undefined, "invalid_token_file", /token cannot be read: ENOENT/],
      ["\n", "invalid_token_file", /token is empty/],
      ["x".repeat(20_001), "invalid_token_file", /more than 20,000 bytes/],
      [`${FIRST}\n${SECOND}\n`, "invalid_token_file", /other than one token/],
      [FIRST.slice(0, -20) + "A".repeat(20), "InvalidIdentityToken", /cannot assume arn:.*audience/],
    ];
    for (const [content, code, message] of cases) {
      const role = await newRole(t);
      if (content === undefined) rmSync(role.file);
      else role.write(content);
      const error = await new Worker(role.client(), QUEUE).on("k", () => {}).drain().catch((error) => error);
      assert.equal(error.code, code);
      assert.match(error.message, message);
      assert.ok(!inspect(error).includes(FIRST.slice(0, -20)));
    }
  });

  test("a token in place of its path is not shown", async (t) => {
    const error = await (await newRole(t)).client({ webIdentityTokenFile: FIRST }).limits(QUEUE).catch((error) => error);
    assert.match(error.message, /a token was given in place of the path/);
    assert.ok(!inspect(error).includes(FIRST.slice(0, -20)));
  });

  test("options that do not fit together are refused", () => {
    const key = { accessKeyId: "a", secretAccessKey: "s" };
    assert.throws(() => new Client({ roleArn: "arn" }), /role is incomplete/);
    assert.throws(() => new Client({ webIdentityTokenFile: "token" }), /role is incomplete/);
    assert.throws(() => new Client({ sessionToken: "t" }), /key is incomplete/);
    assert.throws(() => new Client({ ...key, sessionToken: "t\nu" }), /one word/);
    assert.throws(() => new Client({ ...key, roleArn: "arn" }), /not both/);
  });
});

test("calls go on through a slow and a failed renewal", async (t) => {
  const role = await newRole(t);
  const lines = [];
  const client = role.client({ log: (line) => lines.push(line) });
  const callUntil = (condition) => until(async () => (await client.limits(QUEUE), condition()));
  const { now } = Date;
  let minutes = 0;
  t.mock.method(Date, "now", () => now() + minutes * 60_000);
  await client.limits(QUEUE);
  const refused = gate();
  role.sts = () => refused.then(() => stsError(403, "AccessDenied"));
  minutes = 56;
  await callUntil(() => role.forms().length === 2);
  for (let call = 0; call < 5; call++) await client.limits(QUEUE);
  assert.deepEqual([role.forms().length, lines], [2, []]);
  role.sts = (forward) => forward();
  refused.open();
  await callUntil(() => role.forms().length === 3);
  assert.match(lines.join(), /^cannot renew the role session, will retry: AccessDenied/);
});

test("a client with a role follows the fixture with its key", async (t) => {
  const client = new Client({ roleArn: "arn:aws:iam::111111111111:role/production", webIdentityTokenFile: "/missing" });
  const server = await startServer();
  t.after(() => server.stop());
  t.after(server.account().activate());
  await client.createQueue("q");
  const { id } = await client.submit("q", { kind: "k" });
  assert.equal((await new Client().job("q", id)).state, "queued");
});
