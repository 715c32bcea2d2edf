import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, go, open, production, revive, row, see } from "./harness";
import { createGroup, figure, fill, work } from "./queue";

test("without a majority no page takes unknown for none, and after a restart of all nodes the figures are back", async (t) => {
  const node = await production();
  await createGroup(node, "ci");
  await fill(node, 8, (i) => ({ repo_id: `r${i}`, text: "x" }));
  await work(node, "ci", 1, { outcome: "dead" });
  const page = await open(t, node, "#/groups/ci");
  await see(figure(page, "Waiting"), /^7$/);

  await Promise.all(node.peers.map((peer) => peer.kill()));
  await see(page, "did not answer: 0, 1, 2");
  for (const label of ["Waiting", "Dead letters", "Oldest packet"]) await see(figure(page, label), "unknown");
  // With two of three nodes down, no group list is available. Fake the partial list that a larger cluster returns if some partitions fail.
  const { group, unanswered } = await node.api<{ group: object; unanswered: number[] }>("GET", "/v1/groups/ci/history");
  await page.route("**/v1/groups?*", (route) => route.fulfill({ json: { groups: [group], unanswered } }));
  for (const [link, shown, wrong] of [
    ["#/groups/ci", "The stuck repositories are not known", /None was found|0\sin\sflight|Measuring|no worker/],
    ["#/groups/ci?tab=workers", "The workers are not known", /No worker is connected/],
    ["#/groups", /^unknown$/, /\s0\s|Measuring|no worker/],
    ["#/dead", /^unknown$/, /No dead letters/],
    ["#/dead?group=ci", "The dead letters are not known", /(no|0) dead letters/],
    ["#/search", "did not answer", /0 found(?! in)|no repositories/],
    ["#/access?tab=limits", /^unknown$/, /\s0\s/],
    ["#/cluster", /^≥\s3$/, /Durable copies\s+0\s+of the/],
    ["#/", /^unknown$/, /All is well|No packet|Oldest waiting\s+0/],
  ] as const) {
    await go(page, link);
    await see(page, shown);
    await eventually(async () => assert.doesNotMatch(await page.getByRole("main").innerText(), wrong, link));
  }

  await page.unrouteAll();
  await node.kill();
  await revive(node);
  await go(page, "#/groups");
  await see(row(page, "ci"), /^7$/);
  await see(row(page, "ci").getByRole("link"), /^1$/);
});
