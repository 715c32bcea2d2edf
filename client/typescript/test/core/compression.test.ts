import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import * as zlib from "node:zlib";
import { Client as FetchClient } from "../../src/index.js";
import { Client } from "../../src/node.js";
import { LIMIT, numbers, serve, sharedTeam, storedPackets } from "./support.js";

const team = sharedTeam();
/** A zstd frame that holds the text "hello" in one raw block. */
const ZSTD = Buffer.from("28b52ffd200529000068656c6c6f", "hex");

for (const [name, Variant] of [["node", Client], ["fetch", FetchClient]] as const) {
  test(`${name}: content is compressed where that pays, and keeps its order`, LIMIT, async (t) => {
    const relay = new Variant(team().address, { compression: "gzip" });
    const contents = [Buffer.alloc(500_000, "a"), Buffer.from("small"), randomBytes(5000), ...numbers(5).map((n) => Buffer.alloc(2000, n))];
    await Promise.all(contents.map((content) => {
      const [reused, metadata] = [Buffer.from(content), { n: "before" }];
      const receipt = relay.publish(name, reused, { metadata, checksum: true });
      reused.fill(0);
      metadata.n = "after";
      return receipt;
    }));
    const packets = await storedPackets(relay, name);
    assert.deepEqual(packets.map((p) => p.contentEncoding === "GZIP"), [true, false, false, true, true, true, true, true]);
    assert.deepEqual(packets.map((p) => (p.contentEncoding === "GZIP" ? zlib.gunzipSync(p.content) : Buffer.from(p.content))), contents);
    assert.ok(packets.every((p) => p.metadata.n === "before"));

    await serve(t, relay, `${name}-large`, ({ content }) => String(content.length));
    assert.equal((await relay.call(`${name}-large`, new Uint8Array(9 << 20), { group: `${name}-large` })).text, String(9 << 20));
  });

  test(`${name}: compression hides no invalid packet`, LIMIT, async () => {
    const relay = new Variant(team().address, { compression: "gzip" });
    await assert.rejects(relay.publish("invalid", new Uint8Array((64 << 20) + 1)), { field: "content" });
    await assert.rejects(relay.publishBatch(`${name}-invalid`, ["first", { content: "x".repeat(2000), cost: -1 }]), { name: "InvalidArgumentError", field: "cost" });
    assert.equal((await relay.publish(`${name}-invalid`, "valid")).sequence, 1);
  });

  test(`${name}: a zstd packet is decoded, or a warning has the remedy`, LIMIT, async () => {
    const relay = new Variant(team().address);
    const group = `${name}-zstd`;
    await relay.admin.createGroup({ name: group, repos: [group] });
    await relay.publish(group, ZSTD, { contentEncoding: "zstd" });
    const stop = new AbortController();
    const seen = (text: string) => stop.abort(text);
    await relay.work(group, ({ text }) => seen(text), { signal: stop.signal, onWarning: (message, error) => seen(`${message}: ${String(error)}`) });
    if (name === "node" && "zstdDecompressSync" in zlib) {
      assert.equal(stop.signal.reason, "hello");
    } else {
      assert.match(String(stop.signal.reason), /Node\.js 22\.15 or later.*option zstd/);
      assert.throws(() => new Variant(team().address, { compression: "zstd" }), /Node\.js 22\.15 or later/);
    }
  });
}

test("the option zstd supplies the codec", LIMIT, async (t) => {
  const relay = team().client({ zstd: { decompress: (content) => Promise.resolve(content.subarray(9)) } });
  await serve(t, relay, "codec", ({ text }) => text);
  assert.equal((await relay.call("codec", ZSTD, { group: "codec", contentEncoding: "zstd" })).text, "hello");
});
