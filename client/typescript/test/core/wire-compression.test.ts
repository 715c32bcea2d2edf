import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { nodePlatform } from "../../src/net/node-platform.js";
import { WireCompression } from "../../src/net/wire-compression.js";
import { Client } from "../../src/node.js";
import { LIMIT, numbers, sharedTeam } from "./support.js";

const team = sharedTeam();
const TEXT = Buffer.from("function main() {}\n".repeat(1000));
const FAR = "http://node.example:7401";
const NEAR = "http://127.0.0.1:7401";

const create = (setting?: boolean) => new WireCompression(setting, nodePlatform.wireGzip);
const compresses = (compression: WireCompression, address = FAR, body: Uint8Array = TEXT) => compression.compress(address, body) !== undefined;

test("only large text for another machine is compressed by default", () => {
  assert.ok(compresses(create()));
  assert.ok(!compresses(create(), FAR, TEXT.subarray(0, 1000)));
  assert.ok(!compresses(create(), FAR, Uint8Array.from({ length: 9600 }, (_, i) => i)));
  assert.ok(!compresses(create(), NEAR));
  assert.ok(compresses(create(true), NEAR));
  assert.ok(!compresses(create(false)));
  assert.ok(!compresses(new WireCompression(true, undefined)));
  assert.throws(() => new Client(NEAR, { wireCompression: "gzip" as never }), { field: "wireCompression" });
});

test("compression resumes after a burst and after a refusal", (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const compression = create();
  assert.deepEqual(numbers(4).map(() => compresses(compression, FAR, new Uint8Array(6 << 20))), [true, true, true, false]);
  now += 1000;
  compression.refused(FAR);
  assert.ok(!compresses(compression));
  assert.ok(compresses(compression, "http://other.example:7401"));
  now += 60_000;
  assert.ok(compresses(compression));
});

test("packets arrive unchanged", LIMIT, async () => {
  const relay = team().client({ wireCompression: true });
  const contents = [TEXT, Buffer.from("small"), randomBytes(10_000), Buffer.alloc(7 << 20, TEXT), ...numbers(50).map((n) => TEXT.subarray(Number(n)))];
  await relay.publishBatch("unchanged", contents);
  const stop = new AbortController();
  let seen = 0;
  await relay.work("keep", ({ content, sequence }) => {
    if (!contents[sequence - 1]!.equals(content) || ++seen === contents.length) stop.abort();
  }, { signal: stop.signal });
  assert.equal(seen, contents.length);
});
