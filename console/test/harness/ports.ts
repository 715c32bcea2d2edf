// Loopback ports that stay free while their node restarts. A port from listening on port 0 does not: any outgoing connection may take it.
// The range lies below that of the Go package internal/freeport, and above the ports that browsers refuse.
import { createSocket } from "node:dgram";
import { once, type EventEmitter } from "node:events";
import { createServer } from "node:net";

const firstPort = 11_000;
const portCount = 9_000;
const portsPerProcess = 100;
let tried = 0;

/** Returns an address whose port is free for TCP and UDP. On Linux, no other test gets it while this process runs. */
export async function freeAddress(): Promise<string> {
  while (++tried <= portCount) {
    const port = firstPort + ((process.pid * portsPerProcess + tried) % portCount);
    if ((await claim(port)) && (await isFree(port))) return `127.0.0.1:${port}`;
  }
  throw new Error("no free loopback port");
}

function listens(socket: EventEmitter): Promise<boolean> {
  return once(socket, "listening").then(
    () => true,
    () => false,
  );
}

/** A claim is an abstract Unix socket, which ends with its process. */
async function claim(port: number): Promise<boolean> {
  return process.platform !== "linux" || listens(createServer().listen(`\0waystation/console-port/${port}`).unref());
}

async function isFree(port: number): Promise<boolean> {
  const streams = createServer().listen(port, "127.0.0.1");
  const packets = createSocket("udp4").bind(port, "127.0.0.1");
  const bound = await Promise.all([listens(streams), listens(packets)]);
  await Promise.all([once(streams.close(), "close"), once(packets.close(), "close")]);
  return bound.every(Boolean);
}
