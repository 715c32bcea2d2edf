import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { eventually } from "./browser";
import type { TestNode } from "./node";
import { freeAddress } from "./ports";

export const hasNginx = spawnSync("nginx", ["-v"]).status === 0;

/** Runs nginx with the console's configuration from the docs, and returns the console's address. */
export async function startNginx(t: TestContext, node: TestNode): Promise<string> {
  await node.paste("waystation cert ca; waystation cert node ops");
  const folder = join(node.folder, "waystation-certs");
  const address = await freeAddress();

  const [, documented = ""] = /## The console.*?```nginx(.*?)```/s.exec(readFileSync("../docs/operate/proxy.md", "utf8")) ?? [];
  const site = documented.replace("listen 443", `listen ${address}`).replace("https://waystation", node.address);
  assert.ok(site.includes(address) && site.includes(node.address), "the addresses in proxy.md have changed");
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`).join(" ");
  writeFileSync(join(folder, "nginx.conf"), `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths} ${site} }`);
  const child = spawn("nginx", ["-p", folder, "-c", "nginx.conf", "-e", "stderr"], { stdio: ["ignore", "ignore", "inherit"] });
  child.unref();
  t.after(() => void child.kill("SIGKILL"));
  // nginx writes this file once it listens.
  await eventually(() => assert.ok(existsSync(join(folder, "pid")), "nginx has not started"));
  return `https://${address}/waystation/`;
}
