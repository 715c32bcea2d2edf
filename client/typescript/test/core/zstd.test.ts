import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as zlib from "node:zlib";
import { nodePlatform } from "../../src/net/node-platform.js";
import { seeded } from "./support.js";

const { zstdCompressSync } = zlib as unknown as { zstdCompressSync: (content: Uint8Array, options: object) => Buffer };
const [CONTENT_SIZE_FLAG, CHECKSUM_FLAG] = [200, 201];
const SKIPPABLE = Buffer.from("5a2a4d1803000000616263", "hex");
const random = seeded(60);

const decode = (content: Uint8Array, maxBytes = 64 << 20) => Buffer.from(nodePlatform.zstd!.decompress(content, maxBytes) as Uint8Array);

/** Returns zstd frames that together cover all block types and header types. */
function someFrames(sizes: number[], checksum = random(2)): { plain: Buffer; packed: Buffer }[] {
  return Array.from({ length: 1 + random(4) }, () => {
    if (random(5) === 0) return { plain: Buffer.alloc(0), packed: SKIPPABLE };
    const letters = [1, 4, 256][random(3)]!;
    const plain = Buffer.from(new Uint8Array(sizes[random(sizes.length)]!).map(() => random(letters)));
    return { plain, packed: zstdCompressSync(plain, { params: { [CONTENT_SIZE_FLAG]: random(2), [CHECKSUM_FLAG]: checksum } }) };
  });
}

describe("the zstd of Node.js", { skip: !nodePlatform.zstd }, () => {
  it("decodes all frames, and limits their total size", () => {
    for (let i = 0; i < 60; i++) {
      const frames = someFrames([0, 1, 300, 16_384, 300_000]);
      const [plain, packed] = [Buffer.concat(frames.map((f) => f.plain)), Buffer.concat(frames.map((f) => f.packed))];
      assert.ok(decode(packed, plain.length).equals(plain));
      if (plain.length > 0) assert.throws(() => decode(packed, plain.length - 1));
    }
  });

  it("refuses content that ends inside a frame, or has other bytes after it", () => {
    for (let i = 0; i < 20; i++) {
      const frames = someFrames([0, 5, 300]).map((f) => f.packed);
      const packed = Buffer.concat(frames);
      for (let cut = 1; cut < frames.at(-1)!.length; cut++) assert.throws(() => decode(packed.subarray(0, -cut)), /cut off/);
      assert.throws(() => decode(Buffer.concat([packed, Buffer.alloc(1 + i)])));
    }
  });

  it("refuses so many frames that their decoders would exhaust the memory", () => {
    const empty = zstdCompressSync(new Uint8Array(), {});
    assert.throws(() => decode(Buffer.alloc(empty.length * 65_537, empty)), /larger pieces/);
  });

  it("never decodes a damaged frame with a checksum to other content", () => {
    for (let i = 0; i < 1000; i++) {
      const { plain, packed } = someFrames([0, 5, 300], 1)[0]!;
      const damaged = Buffer.from(packed);
      damaged[random(damaged.length)] = random(256);
      let decoded;
      try {
        decoded = decode(damaged);
      } catch {
        continue;
      }
      assert.deepEqual(decoded, plain, damaged.toString("hex"));
    }
  });
});
