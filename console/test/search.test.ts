import { test } from "node:test";
import { assertAccessible, button, hostile, open, row, see, production } from "./harness";
import { fill, linkTo } from "./queue";

test("a repository, a packet id or a sequence takes you there", async (t) => {
  const node = await production();
  await node.send(`f/${hostile.repo}`, { text: "first" });
  await node.send(`f/${hostile.repo}`, { text: "second", packet_id: `id ${hostile.markup}` });
  await node.send("questions", { text: "unordered", packet_id: "q-1", unordered: true });
  const page = await open(t, node, "#/search");
  const search = async (text: string) => {
    await page.getByRole("searchbox", { name: "Quick search" }).fill(text);
    await page.keyboard.press("Enter");
  };
  const content = page.getByRole("group", { name: "Content" });
  for (const [text, shown] of [
    [`id ${hostile.markup}`, "second"],
    [`f/${hostile.repo}#1`, "first"],
    ["questions q-1", "unordered"],
  ] as const) {
    await search(text);
    await see(content, shown);
  }
  await search(`f/${hostile.repo}`);
  await see(page.getByRole("heading", { level: 1 }), hostile.repoShown);
  await search("F/<IMG");
  await linkTo(page, `f/${hostile.repoShown}`).waitFor();
  await search("987654");
  await see(page, "as in acme/api#987654");
});

test("text is searched in steps that can be stopped and continued", async (t) => {
  const node = await production();
  await fill(node, 900, (i) => ({ repo_id: "haystack", text: i % 10 === 0 ? `${hostile.controls}<b>Needle</b> ${i}` : "hay" }));
  const page = await open(t, node, "#/repos/haystack");
  await page.getByLabel("Find a sequence, id or text").fill("needle");
  await page.keyboard.press("Enter");
  await see(page, /50 matches in \d+ packets, up to sequence \d+ of 900/);
  await see(row(page, "Packet 11").first(), hostile.controlsShown);
  await assertAccessible(page);

  // Leave the next search request unanswered, to simulate a slow search.
  await page.route("**/search/packets*", () => undefined, { times: 1 });
  await Promise.all([page.waitForRequest("**/search/packets*"), button(page, "Continue").click()]);
  await Promise.all([page.waitForEvent("requestfailed"), button(page, "Stop").click()]);
  await button(page, "Continue").click();
  await see(page, "90 matches in 900 packets");
  await linkTo(page, "Packet 891").click();
  await see(page.getByRole("group", { name: "Content" }), "<b>Needle</b> 890");
});
