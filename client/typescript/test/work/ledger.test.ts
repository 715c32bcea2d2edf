import assert from "node:assert/strict";
import { test } from "node:test";
import { Call } from "../../src/work/call.js";
import { Delivery } from "../../src/work/delivery.js";
import { Ledger } from "../../src/work/ledger.js";
import { Outcome, type Settlement } from "../../src/work/messages.js";

/** Returns a delivery with only the fields that the ledger reads. */
function delivery(sequence: number): Delivery {
  return Object.assign(Object.create(Delivery.prototype) as Delivery, { repo: "r", sequence, leaseToken: 7, leaseMs: 30_000 });
}

test("an old renewal does not confirm a late delivery", () => {
  const ledger = new Ledger();
  const first = ledger.deliver(delivery(1), 0, 0);
  assert.ok(first);
  first.queue.shift();
  assert.equal(ledger.takeDueRenewals(10_000).length, 1);
  ledger.settle(first, delivery(1), { repo: "r", token: 7, sequence: 1, outcome: Outcome.Done, sent: true } as Settlement);
  assert.ok(ledger.onSettled("r", 1, undefined, 10_000));

  const lane = ledger.deliver(delivery(2), 100_000, 100_000);
  assert.ok(lane);
  assert.equal(ledger.takeDueRenewals(100_000).length, 1);
  ledger.onRenewed(lane, 7, undefined, 100_000);
  assert.equal(lane.canStart(100_000), false);
  ledger.onRenewed(lane, 7, undefined, 100_000);
  assert.equal(lane.canStart(100_000), true);
});

test("a lease ends on time although a busy event loop delays the ticks", () => {
  const ledger = new Ledger();
  const lane = ledger.deliver(delivery(1), 0, 0);
  assert.ok(lane);
  lane.call = new Call([lane.queue.shift()!], () => true, 0, 0);
  let now = 0;
  while (!ledger.age(100, now)) now += 300;
  assert.equal(now, 30_000);
});
