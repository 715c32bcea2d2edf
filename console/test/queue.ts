// API helpers for the tests of groups, repositories, dead letters and searches.
import type { Page } from "playwright-core";
import type { Schemas } from "../src/api/call";
import { button, dialogOf, shownCommand, type TestNode } from "./harness";

export const groupPath = (group: string) => `/v1/groups/${encodeURIComponent(group)}`;

export function link(path: string, name: string, query: Record<string, string> = {}): string {
  return `#/${path}${name && "/"}${encodeURIComponent(name)}?${new URLSearchParams(query).toString()}`;
}

export function createGroup(node: TestNode, name: string, settings: Schemas["CreateGroupBody"] = {}) {
  return node.api("POST", "/v1/groups", { name, ...settings });
}

/** Publishes `count` packets. Each call sends up to a thousand packets, and a few calls run in parallel. */
export async function fill(node: TestNode, count: number, packet: (index: number) => Schemas["CodePacketInput"]): Promise<void> {
  let next = 0;
  const sender = async () => {
    while (next < count) {
      let packets = Array.from({ length: Math.min(1000, count - next) }, () => packet(next++));
      while (packets.length > 0) {
        const { results } = await node.api<Schemas["PublishStreamResponse"]>("POST", "/v1/packets", { packets });
        const refusal = results.find(({ error }) => error && !Number(error.retry_after_ms))?.error;
        if (refusal) throw new Error(refusal.message);
        packets = packets.filter((_, i) => results[i]!.error);
      }
    }
  };
  await Promise.all([sender(), sender(), sender()]);
}

/** Leases packets for ten minutes. */
export async function pull(node: TestNode, group: string, max = 1, more: Schemas["PullBody"] = {}): Promise<Schemas["Delivery"][]> {
  const request = { max, wait_ms: 30_000, lease_ms: 600_000, ...more };
  return (await node.api<Schemas["PullResponse"]>("POST", `${groupPath(group)}/pull`, request)).deliveries;
}

type Verdict = Schemas["SettlementInput"] | ((delivery: Schemas["Delivery"]) => Schemas["SettlementInput"]);

export async function settle(node: TestNode, group: string, deliveries: Schemas["Delivery"][], verdict: Verdict): Promise<void> {
  const settlements = deliveries.map((delivery) => {
    const { repo_id, sequence, lease_token } = delivery;
    return { repo_id, sequence, lease_token, ...(typeof verdict === "function" ? verdict(delivery) : verdict) };
  });
  await node.api("POST", `${groupPath(group)}/settle`, { settlements });
}

/** Pulls and settles the given number of packets. */
export async function work(node: TestNode, group: string, count: number, verdict: Verdict, more: Schemas["PullBody"] = {}): Promise<void> {
  for (let left = count; left > 0;) {
    const deliveries = await pull(node, group, Math.min(left, 1000), more);
    await settle(node, group, deliveries, verdict);
    left -= deliveries.length;
  }
}

/** Presses the dialog's button, and waits until the action has succeeded. */
export async function confirm(page: Page, verb: string): Promise<void> {
  await button(dialogOf(page), verb).click();
  await dialogOf(page).waitFor({ state: "detached" });
}

/** Runs the dialog's command in a shell, and closes the dialog without confirming it. */
export async function runShown(page: Page, node: TestNode): Promise<string> {
  const output = await node.paste(await shownCommand(page));
  await page.keyboard.press("Escape");
  await dialogOf(page).waitFor({ state: "detached" });
  return output;
}

export async function downloaded(page: Page, start: () => Promise<unknown>): Promise<Buffer> {
  const [download] = await Promise.all([page.waitForEvent("download"), start()]);
  return Buffer.concat((await (await download.createReadStream()).toArray()) as Buffer[]);
}

export function linkTo(page: Page, name: string | RegExp) {
  return page.getByRole("main").getByRole("link", { name, exact: true });
}

export function figure(page: Page, label: string) {
  return page.locator(".figure").filter({ has: page.getByText(label, { exact: true }) });
}
