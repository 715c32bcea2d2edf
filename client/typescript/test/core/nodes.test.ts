import assert from "node:assert/strict";
import { test } from "node:test";
import { Nodes } from "../../src/net/nodes.js";

test("a late probe does not lead back to a node that has just failed", () => {
  const nodes = new Nodes(["draining", "late"], () => Promise.resolve("serving"));
  for (const address of ["draining", "late"]) nodes.at(address).record("serving", 1, performance.now());
  nodes.at("late").waitedMs = 600;
  assert.equal(nodes.pick(1), "draining");

  nodes.avoid("draining");
  assert.deepEqual([nodes.pick(0), nodes.pick(1)], ["late", "late"]);

  nodes.at("late").state = "down";
  assert.equal(nodes.pick(1), "draining");
});
