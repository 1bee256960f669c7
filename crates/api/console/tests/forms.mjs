// The logic of forms that needs no browser: line endings, and the ids of repeated requests.
import assert from "node:assert/strict";
import { test } from "node:test";
import { attempts } from "../web/parts/forms/attempts.js";
import { edited } from "../web/parts/forms/line-endings.js";

/** Returns the text that a text area holds. */
const inTextArea = (text) => text.replace(/\r\n?/g, "\n");

/** Checks that a user who turns `original` into `wanted` gets exactly `wanted`. */
const assertEdit = (original, wanted) => assert.equal(edited(inTextArea(wanted), original), wanted);

test("an edit changes only the edited characters", () => {
  for (const original of ["a\r\nb\r\nc", "a\rb\rc\r", "a\nb\nc", "a\r\nb\nc\rd", "\r\n\n\ra\n\r\nb\r"]) {
    assertEdit(original, original);
    assertEdit(original, original.replace("b", "X"));
    assertEdit(original, original.replace("a", "first").replace("c", "last"));
  }
});

test("replaced characters leave every line ending in place, even among equal lines", () => {
  const endings = ["\r\n", "\n", "\r"];
  const text = (bits) => [0, 1, 2, 3, 4].map((line) => "ab"[(bits >> line) & 1] + endings[line % 3]).join("");
  for (const before of [0b00000, 0b00100, 0b11000]) {
    for (const first of [0, 1, 2, 3, 4]) {
      for (const second of [0, 1, 2, 3, 4]) assertEdit(text(before), text(before ^ (1 << first | 1 << second)));
    }
  }
});

test("a new line ends as its neighbour does", () => {
  assertEdit("a\r\nb", "a\r\nnew\r\nb\r\n");
  assertEdit("a\r\nb\nc\rd", "a\r\nnew\r\nb\nc\rd\rend");
  assertEdit("a\r\nb\nc", "new\r\na\r\nb\nc");
  assertEdit("one line", "one\nline");
});

test("deleted and joined lines take only their own endings with them", () => {
  assertEdit("one\r\ntwo\nthree\rfour\r\n", "one\r\nthree\rfour\r\n");
  assertEdit("one\r\ntwo\nthree\rfour\r\n", "onetwo\nthree\rfoXr\r\n");
});

test("long pastes keep the endings of the other lines", () => {
  const original = "one\r\ntwo\nthree\rfour\n";
  assertEdit(original, `${"x".repeat(5000)}one\r\ntwo\nthree\rfoXr\n`);
  assert.ok(edited(inTextArea(original.replace("two", "line\n".repeat(5000))), original).endsWith("three\rfour\n"));
});

const LOST = { status: 0, code: "no_answer" };

/** Returns an action whose requests fail with the given errors in turn, and the requests that were sent. */
function actionThatFails(...failures) {
  const sent = [];
  const press = attempts(async (method, to, body, { id, expect }) => {
    sent.push({ to, id, expect });
    const failure = failures.shift();
    if (failure) throw failure;
    return to;
  });
  return { press, sent };
}

test("a request is repeated with its id until its outcome is known", async () => {
  const { press, sent } = actionThatFails(LOST, { status: 503 }, { status: 401 });
  for (let i = 0; i < 3; i++) await assert.rejects(press()("POST", "/run", {}));
  await press()("POST", "/run", {});
  assert.equal(new Set(sent.map(({ id }) => id)).size, 1);
});

test("a request whose outcome the server cannot know gets a new id", async () => {
  const { press, sent } = actionThatFails(LOST, { status: 409, code: "outcome_unknown" });
  for (let i = 0; i < 2; i++) await assert.rejects(press()("POST", "/run", {}));
  await press()("POST", "/run", {});
  assert.notEqual(sent[1].id, sent[2].id);
});

test("a rejected request gets a new id, and its new condition", async () => {
  const { press, sent } = actionThatFails({ status: 412, code: "changed" });
  await assert.rejects(press({ messages: { at_most: 1 } })("POST", "/purge", {}));
  await press({ messages: { at_most: 2 } })("POST", "/purge", {});
  assert.notEqual(sent[0].id, sent[1].id);
  assert.deepEqual(sent[1].expect, { messages: { at_most: 2 } });
});

test("an action of several requests continues with the one that was lost", async () => {
  const { press, sent } = actionThatFails(undefined, LOST);
  const run = async (write) => [await write("POST", "/a"), await write("POST", "/b"), await write("POST", "/b")];
  await assert.rejects(run(press()));

  assert.deepEqual(await run(press()), ["/a", "/b", "/b"]);
  assert.deepEqual(sent.map(({ to }) => to), ["/a", "/b", "/b", "/b"]);
  assert.equal(sent[1].id, sent[2].id);
  assert.notEqual(sent[2].id, sent[3].id);
});

test("other input after a lost response is sent only after a warning", async () => {
  const { press, sent } = actionThatFails(LOST);
  await assert.rejects(press()("POST", "/send", { body: "a" }));
  await assert.rejects(press()("POST", "/send", { body: "b" }), { code: "input_changed" });
  assert.equal(sent.length, 1);

  await press()("POST", "/send", { body: "b" });
  assert.notEqual(sent[0].id, sent[1].id);
});
