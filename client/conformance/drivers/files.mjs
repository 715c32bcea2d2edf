// The TypeScript client's driver for key files and PEM files. Its commands are in systemtest/clients/files.
import console from "node:console";
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";

const require = createRequire(import.meta.resolve("../../typescript/package.json"));
const { Client } = require("waystation");

let relay;
let warned = false;
console.warn = (text) => (warned ||= text.includes("previous key stays in use"));

function open(address, folder) {
  const tls = { caFile: `${folder}/ca.pem`, certFile: `${folder}/cert.pem`, keyFile: `${folder}/cert-key.pem` };
  try {
    relay = new Client(address, { keyFile: `${folder}/key`, tls });
    return "opened";
  } catch {
    return "refused";
  }
}

async function call() {
  await relay.admin.listGroups().catch(() => undefined);
  const answer = warned ? "warned" : "called";
  warned = false;
  return answer;
}

for await (const line of createInterface({ input: process.stdin })) {
  const [command, address, ...folder] = line.split(" ");
  process.stdout.write(`${command === "open" ? open(address, folder.join(" ")) : await call()}\n`);
}
