// Takes screenshots of the frame and the pages Overview, Cluster and Access, for manual review. It asserts nothing.
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { button, go, hostile, open, see, shoot, startCluster, startNode } from "./harness";

test("a new node", async (t) => {
  const node = await startNode({ keys: "required" });
  const gate = await open(t, node, "#/", { key: "" });
  await gate.getByLabel("Key").fill("wsk_123");
  await gate.keyboard.press("Enter");
  await gate.getByRole("alert").waitFor();
  await shoot(gate, "sign-in");
  const page = await open(t, node);
  await see(page, "1 of 1");
  await shoot(page, "overview-empty");
  await node.kill();
  await see(page, "Not current");
  await shoot(page, "away");
});

test("a cluster at work", async (t) => {
  const [node, , third] = await startCluster(3, { keys: "required", args: ["--partitions", "16"] });
  await node.paste(`
    waystation namespace create shop --tier medium --retention 2d --disk-bytes 10GiB
    waystation namespace create rindfleischetikettierungsueberwachungsaufgabenuebertragung
    waystation group create indexer; waystation group create '${hostile.chinese}' --namespace shop
    waystation key create ci-sender --allow publish --repos 'acme/*,!acme/secret,${hostile.chinese}' --expires 90d --tier small
    waystation key create ci-worker --allow work,read --groups indexer; waystation key rotate ci-worker
    waystation key create old --allow admin; waystation key revoke old
    echo x | waystation schedule create nightly --cron '0 2 * * *' --time-zone Europe/Berlin --repo '${hostile.german}'
    echo x | waystation schedule create long --cron '@weekly' --repo '${hostile.long}'`);
  await node.send(hostile.german, { text: "x" }, { namespace: "shop" });
  for (let i = 0; i < 12; i++) {
    const repos = ["acme/api", "acme/web", hostile.long, hostile.chinese, hostile.repo].slice(0, 2 + (i % 4));
    for (const repo of repos) await node.send(repo, { text: repo });
    await node.paste(`waystation work --group indexer --max ${repos.length} -- sleep 0.1`);
    await pause(1000);
  }
  const page = await open(t, node);
  const visit = async (link: string, text: string, name: string) => {
    await go(page, link);
    await see(page, text);
    await shoot(page, name);
  };
  await visit("#/", "Packets in and out", "overview");
  await visit("#/access", "10 GiB", "namespaces");
  await visit("#/access?tab=limits&namespace=shop", "Limits of shop", "limits");
  await button(page, "Change limits").click();
  await shoot(page, "limits-dialog");
  await page.keyboard.press("Escape");
  await visit("#/access?tab=keys", "ci-sender", "keys");
  await button(page, "New key").click();
  await page.getByLabel("publish", { exact: true }).check();
  await shoot(page, "key-dialog");
  await page.keyboard.press("Escape");
  await visit("#/access?tab=schedules", "nightly", "schedules");
  await visit("#/access?tab=audit", "key rotate", "audit");
  await visit("#/cluster", "zone-3", "cluster");
  await third!.kill();
  await visit("#/cluster", "lacks a copy", "cluster-node-down");
  await visit("#/", "Open cluster", "overview-node-down");
});
