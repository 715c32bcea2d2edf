// Finds, explains and mends a stuck repository among many, as a new user would: from the overview, by clicks alone.
// CONSOLE_REPOSITORIES sets the number of other repositories.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Locator, Page } from "playwright-core";
import { button, dialogOf, eventually, open, see, production, revive, type TestNode } from "./harness";
import { createGroup, fill, work } from "./queue";

const others = Number(process.env.CONSOLE_REPOSITORIES ?? 500);

interface Case {
  cause: string;
  group: string;
  settings?: object;
  /** The packet that blocks the repository. The test sends a harmless packet after it. */
  packet: object;
  explanation: RegExp;
  mend: (page: Page, click: (target: Locator) => Promise<void>, node: TestNode) => Promise<unknown>;
}

const press =
  (remedy: string, confirm: string): Case["mend"] =>
  async (page, click) => {
    await click(button(page.getByRole("region", { name: "Why" }), remedy));
    await click(button(dialogOf(page), confirm));
  };

const cases: Case[] = [
  {
    cause: "a crashing worker",
    group: "index",
    settings: { max_attempts: 1000, backoff_base: "200ms", backoff_max: "2s" },
    packet: { text: "crash" },
    explanation: /A packet is failing.*packet 1 failed \d+ of 1000 attempts.*killed/is,
    mend: press("Cancel packet 1", "Cancel the packet"),
  },
  {
    cause: "a blocking dead letter",
    group: "build",
    settings: { order_policy: "block" },
    packet: { text: "reject" },
    explanation: /Blocked by a dead letter.*unknown schema/s,
    mend: press("Redrive packet 1", "Redrive"),
  },
  {
    cause: "a long delay",
    group: "deploy",
    packet: { text: "fine", deliver_after: "24h" },
    explanation: /Delayed.*packet 1 was sent with a delay of/is,
    mend: press("Cancel packet 1", "Cancel the packet"),
  },
  {
    cause: "a parked repository",
    group: "review",
    settings: { order_policy: "park" },
    packet: { text: "reject" },
    explanation: /Parked.*unknown schema/s,
    mend: press("Redrive the dead letters", "Redrive"),
  },
  {
    cause: "no worker",
    group: "notify",
    packet: { text: "fine" },
    explanation: /No worker is connected/,
    // The console cannot start a worker, so it shows a command for the user to run.
    async mend(page, click, node) {
      const why = page.getByRole("region", { name: "Why" });
      await click(button(why, "Copy the command"));
      await node.paste((await why.locator("code").innerText()).replace("-- CMD", "--exit-when-empty -- true"));
    },
  },
];

const program = `case $(cat) in crash) kill -9 $$;; reject) test -e fixed || { echo "unknown schema" >&2; exit 65; };; esac`;

test("five causes", async (t) => {
  const node = await production();
  const share = Math.ceil(others / cases.length);
  const stuckName = (group: string) => `${group}/repo-${Math.floor(share / 2)}x`;
  for (const { cause, group, settings, packet } of cases) {
    await fill(node, share, (i) => ({ repo_id: `${group}/repo-${i}`, text: "fine" }));
    await createGroup(node, group, { repos: [`${group}/*`], start: cause === "no worker" ? "latest" : "earliest", ...settings });
    if (cause !== "no worker") await work(node, group, share, { outcome: "done" });
    for (const one of [packet, { text: "fine" }]) await node.send(stuckName(group), one);
    if (cause !== "no worker") t.after(node.spawn("work", "--group", group, "--", "sh", "-c", program));
  }
  for (const group of ["build", "review"])
    await eventually(async () => assert.match(await node.cli("dead", "list", "--group", group), /rejected/));
  writeFileSync(join(node.folder, "fixed"), "");
  const key = await node.createKey("team", "--allow", "admin");
  await Promise.all([node, ...node.peers].map((one) => one.kill()));
  await revive(node);

  for (const { cause, group, explanation, mend } of cases) {
    await t.test(cause, async (sub) => {
      const began = performance.now();
      let clicks = 0;
      const click = async (target: Locator) => {
        await target.click();
        clicks++;
      };
      const page = await open(sub, node, "#/", { key });
      await click(page.getByRole("link", { name: stuckName(group) }).first());
      await eventually(async () => assert.match(await page.getByRole("region", { name: "Why" }).innerText(), explanation));
      await mend(page, click, node);
      await see(page.getByRole("region", { name: "Why" }), "Idle");
      await see(page.getByRole("list", { name: "Packets" }).getByRole("link").last(), "Settled");
      sub.diagnostic(
        `${cause}, among ${share * cases.length} repositories: ${((performance.now() - began) / 1000).toFixed(1)} s, ${clicks} clicks`,
      );
    });
  }
});
