// The test of an application: what its users do, and what must be true. Squall provides the squall-client package.
//
// A failed assertion is a bug of the application. Any other exception is an error of the call, as is normal during
// faults. Several copies of this program run at once, so keep no test state in it. For other protocols than HTTP, extend
// Client and implement connect().

import assert from "node:assert/strict";
import { HttpClient, unique } from "squall-client";

const client = new HttpClient(process.argv[2]);

/** @returns {Promise<number[]>} */
async function listItems() {
  return (await client.get("/items")).json();
}

// EDIT: something that a user does. Arguments can also come from choice, integer, resultOf and argumentOf.
client.operation("create", { args: { item: unique() } }, async ({ item }) => {
  await client.post("/items", { json: { id: item } });
});

// EDIT: a rule that holds at any time, even during faults.
client.invariant("itemsAreDistinct", async () => {
  const items = await listItems();
  const duplicates = items.filter((item, index) => items.indexOf(item) !== index);
  assert.deepEqual(duplicates, []);
});

// EDIT: a rule that holds soon after the faults have ended.
client.finalCheck("createdItemsExist", { withinS: 30 }, async (history) => {
  const items = await listItems();
  const created = history.ok("create").map((call) => call.args.item);
  const missing = created.filter((item) => !items.includes(item));
  assert.deepEqual(missing, []);
});

client.serve();
