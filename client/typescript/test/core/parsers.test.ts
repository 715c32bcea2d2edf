import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { OutcomeUnknownError } from "../../src/errors.js";
import { serverEvents, type ServerEvent } from "../../src/results/events.js";
import { crc32c } from "../../src/wire/crc32c.js";
import { readPacket, writePacket } from "../../src/wire/packet.js";
import { MAX_OVERHEAD, readAnswer, writeFrame } from "../../src/wire/publish.js";
import { Reader } from "../../src/wire/reader.js";
import { Writer } from "../../src/wire/writer.js";
import { seeded } from "./support.js";

const random = seeded(45);
const pick = <T>(values: readonly T[]) => values[random(values.length)]!;
const times = <T>(count: number, make: () => T) => Array.from({ length: count }, make);
const bytes = (size: number) => Uint8Array.from(times(size, () => random(256)));
/** Returns a random integer. It is often near a power of two, because the length of a varint changes there. */
const whole = (bits: number) => Math.max(2 ** random(bits + 1) - pick([1, 1, 2, random(1000) + 1]), 0) + (bits > 32 ? 0 : random(2));
const text = (length: number) => {
  const alphabet = pick([["a", "/"], ["a", "é", "日", "🙂", "\ufeff", "\0"]]);
  return times(length, () => pick(alphabet)).join("");
};

function mutate(valid: Uint8Array): Uint8Array {
  const mutant = valid.slice(0, random(4) === 0 ? random(valid.length) : undefined);
  for (let n = random(4); n > 0; n--) mutant.fill(pick([0, 0x80, 0xff, random(256)]), ...(((at) => [at, at + pick([1, 1, 11])])(random(mutant.length))));
  return mutant;
}

test("a number is read as it was written", () => {
  for (let bits = 0; bits <= 53; bits++) {
    for (const value of [2 ** bits - 1, Math.min(2 ** bits, Number.MAX_SAFE_INTEGER)]) {
      const reader = new Reader(new Writer(0).presentUint(300, value).finish());
      assert.deepEqual([reader.next(), reader.uint(), reader.next()], [300, value, 0]);
    }
  }
  assert.deepEqual(new Writer().uint(1, 2 ** 35 + 150).finish(), Uint8Array.of(8, 0x96, 0x81, 0x80, 0x80, 0x80, 1));
  const tooLarge = new Reader(new Writer().uint(1, 2 ** 53).finish());
  tooLarge.next();
  assert.throws(() => tooLarge.uint(), /above 2\^53/);
});

test("a packet is read as it was written", () => {
  for (let round = 0; round < 500; round++) {
    const repo = text(1 + random(100));
    const content = random(2) ? bytes(whole(14)) : text(whole(14));
    const metadata = Object.fromEntries(times(random(4), () => [pick(["__proto__", text(random(9))]), text(whole(8))]));
    const fields = { id: text(random(64)), kind: text(random(16)), metadata, priority: pick(["low", "normal", "high"] as const), timeToLiveMs: whole(42), cost: whole(31) };
    const writer = new Writer(random(300));
    writePacket(writer, repo, content, { ...fields, checksum: true });
    const packet = readPacket(new Reader(writer.finish()), pick([repo, "a".repeat(repo.length)]));
    const expected = new Uint8Array(Buffer.from(content));
    assert.deepEqual(packet, { ...packet, ...fields, repo, content: expected, crc32c: crc32c(expected) });
  }
});

test("a frame has each packet with its position, within the size that lanes expect", () => {
  for (let round = 0; round < 200; round++) {
    const producer = "p".repeat(pick([1, 24, 128]));
    const packets = times(1 + random(4), () => ({ repo: "", bytes: new Writer().bytes(2, bytes(whole(14))).finish(), epoch: whole(52) + 1, position: whole(53) }));
    const body = writeFrame(new Writer(0), packets, new Writer().string(1, producer).finish());
    assert.ok(body.length <= packets.reduce((size, packet) => size + packet.bytes.length + MAX_OVERHEAD, 0));
    const expected = new Writer();
    for (const packet of packets) {
      const position = new Writer().string(1, producer).uint(2, packet.epoch).uint(3, packet.position).finish();
      const fields = new Writer().raw(packet.bytes);
      if (packet.position > 0) fields.bytes(5, position);
      expected.header(1, fields.length).raw(fields.finish());
    }
    assert.deepEqual(body, expected.finish());
  }
});

test("damaged messages are read or refused, and nothing else happens", () => {
  const nested = (field: number, inner: Writer) => new Writer().bytes(field, inner.finish());
  const answer = nested(1, nested(2, new Writer().string(1, "repo").string(2, "id").uint(3, 2 ** 40).bool(4, true).string(99, "unknown")))
    .raw(nested(1, nested(3, new Writer().string(1, "GAP").uint(5, 7))).finish())
    .raw(nested(2, nested(4, new Writer().string(1, "node").string(3, "host:1")).bytes(5, Uint8Array.of(8, 1)).raw(Uint8Array.of(25, ...bytes(8)))).finish())
    .finish();
  const sent = times(2, () => ({ repo: "repo", bytes: new Uint8Array(), epoch: 1, position: 1 }));
  const packet = new Writer();
  writePacket(packet, "repo", "content", { id: "id", metadata: { a: "b" }, timeToLiveMs: 1500, createdAt: new Date(1e12), checksum: true });
  const parsers: [Uint8Array, (body: Uint8Array) => unknown][] = [[answer, (body) => readAnswer(body, sent)], [packet.finish(), (body) => readPacket(new Reader(body))]];
  for (const [valid, parse] of parsers) {
    parse(valid);
    const outcome = (body: Uint8Array) => {
      try {
        return parse(body);
      } catch (error) {
        assert.ok(error instanceof OutcomeUnknownError, `${String(error)} for ${Buffer.from(body).toString("hex")}`);
        return error.message;
      }
    };
    for (let round = 0; round < 3000; round++) {
      const mutant = round % 10 === 0 ? bytes(random(30)) : mutate(valid);
      // Other bytes around the message must not change the outcome.
      assert.deepEqual(outcome(Uint8Array.of(...bytes(3), ...mutant, ...bytes(16)).subarray(3, -16)), outcome(mutant));
    }
  }
});

test("the checksum is CRC-32C for every length and offset", () => {
  assert.equal(crc32c(Buffer.from("123456789")), 0xe3069283);
  const data = bytes(100);
  for (let round = 0; round < 300; round++) {
    const part = data.subarray(random(20), 20 + random(80));
    let crc = -1;
    for (const byte of part) {
      crc ^= byte;
      for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
    }
    assert.equal(crc32c(part), ~crc >>> 0);
  }
});

async function parseEvents(stream: Uint8Array, chunkSize: () => number): Promise<ServerEvent[]> {
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < stream.length; at += chunks.at(-1)!.length) chunks.push(stream.subarray(at, at + chunkSize()));
  const events: ServerEvent[] = [];
  for await (const event of serverEvents(Readable.from(chunks), "")) events.push(event);
  return events;
}

test("events do not depend on where chunks end, and one that is cut off is dropped", async () => {
  for (let round = 0; round < 200; round++) {
    const events = times(random(5), () => ({ name: pick(["", "output"]), data: times(1 + random(3), () => `{: ${text(random(9))}`).join("\n"), id: text(random(3)) }));
    const lines = events.flatMap(({ name, data, id }) => [": comment", `event: ${name}`, `id:${id}`, ...data.split("\n").map((line) => `data: ${line}`), "retry: 1", ""]);
    const stream = Buffer.from([...lines, "id: cut", "data: off", ""].join(pick(["\n", "\r\n"])));
    assert.deepEqual(await parseEvents(stream, () => 1 + random(12)), events);
    const mutant = mutate(new Uint8Array(stream));
    assert.deepEqual(await parseEvents(mutant, () => 1 + random(12)), await parseEvents(mutant, () => Infinity));
  }
});

test("an event without an end is refused", async () => {
  await assert.rejects(parseEvents(Buffer.alloc(17 << 20, "x"), () => 1 << 20), /too long/);
});
