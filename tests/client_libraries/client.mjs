// The JavaScript client of the conformance suite. client.py has the same functions, except for those about promises.

import assert from "node:assert/strict";
import { Fail, HttpClient, Illegal, argumentOf, choice, integer, resultOf, unique } from "../../bindings/javascript/index.js";

class Subject extends HttpClient {
  connections = 0;

  connect() {
    this.connections += 1;
  }

  async readList(key) {
    return (await this.get(key)).json();
  }

  async cas(key, from, to) {
    await this.post(key);
    return from === to;
  }
}

const client = new Subject(process.argv[2]);

const args = { a: unique(), b: integer(1, 3), c: resultOf("echo"), d: argumentOf("echo", "value") };
client.operation("generated", { weight: 2, args }, () => {});

client.operation("echo", { readOnly: true, args: { value: choice(["x"]) } }, async ({ value }) => {
  console.log("a log line");
  return (await client.post("/200", { json: value })).json();
});

client.operation("send", { args: { requests: choice([[]]) } }, async ({ requests }) => {
  for (const [method, path] of requests) await client.request(method, path, { allow: [418] });
  return client.connections;
});

client.operation("misbehave", { args: { how: choice(["fail"]) } }, async ({ how }) => {
  if (how === "fail") throw new Fail("sold out");
  if (how === "outage") throw new Error("gone");
  if (how === "typo") client.pots("/200");
  if (how === "truncated") (await client.get("/200")).json();
  if (how === "fetch") await fetch(`http://${client.address}/close`);
  if (how === "parallel") await Promise.all([client.get("/409"), client.get("/200").then(() => client.post("/200"))]);
  if (how === "unawaited request") return void client.post("/200");
  if (how === "unawaited assertion") return [1].forEach(async (item) => assert.equal(item, 2));
  return how === "nan" ? NaN : client.get("/200");
});

client.invariant("returns_false", () => false);

client.finalCheck("nothing_echoed", (history) => {
  const echoed = history.ok("echo").map((call) => call.result);
  assert.deepEqual(echoed, []);
});

client.finalCheck("misspelled", { withinS: 5 }, (history) => {
  history.ok("ecko");
});

client.finalCheck("ignores_outcome", (history) => {
  assert([...history].every((call) => call.result));
});

client.serve({
  initial: () => 0,
  partition: (call) => call.args.value,
  *step(state, call) {
    if (!call.returned(state)) throw new Illegal(`it is ${state}`);
    yield state + 1;
  },
});
