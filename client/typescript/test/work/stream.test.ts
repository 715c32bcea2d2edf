import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Connection } from "../../src/net/connection.js";
import { nodePlatform } from "../../src/net/node-platform.js";
import { Settings } from "../../src/net/settings.js";
import { webPlatform } from "../../src/net/web-platform.js";
import { blockEventLoop, LIMIT } from "./support.js";

const SILENCE_MS = 3000; // generous, because this timeout also covers connecting, which is slow on a busy machine

for (const [name, platform] of Object.entries({ "node:http": nodePlatform, fetch: webPlatform })) {
  test(`a stream over ${name} fails if the node is silent, but not if the worker was blocked`, LIMIT, async (t) => {
    let send: (text: string) => unknown;
    const server = createServer((_, response) => (send = (text) => response.write(text))("1"));
    t.after(() => server.close().closeAllConnections());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const connection = new Connection(new Settings(`127.0.0.1:${(server.address() as AddressInfo).port}`, {}, platform), platform, 60_000);
    const response = await connection.stream(connection.address, { method: "GET", path: "/", silenceMs: SILENCE_MS });
    let received = "";
    const reading = response.forEach((chunk) => {
      received += String.fromCharCode(...chunk);
      if (received === "1") send("2");
      if (received !== "12") return;
      send("3");
      blockEventLoop(1.5 * SILENCE_MS);
    });
    await assert.rejects(reading, { code: "UNKNOWN", message: /no answer for 3000 ms/ });
    assert.equal(received, "123");
  });
}
