import assert from "node:assert/strict";
import { test } from "node:test";
import { assertAccessible, button, dialogOf, hostile, open, production, row, see } from "./harness";
import { confirm, createGroup, link, work } from "./queue";

test("a repository shows its state to those who may read it, and its timers", async (t) => {
  const node = await production();
  await createGroup(node, "orders", { stateful: true });
  await node.send("order/1", { text: "placed" });
  const next = [{ timer: "payment", timer_in: "30m", kind: "timeout" }];
  await work(node, "orders", 1, { outcome: "done", state_text: hostile.text, next });

  const page = await open(t, node, link("repos", "order/1"));
  await see(page.getByRole("group", { name: "State", exact: true }), hostile.textShown);
  await see(row(page.getByRole("table", { name: "Timers" }), "payment"), /in \d+ min/);
  await assertAccessible(page);

  const monitor = await open(t, node, link("repos", "order/1"), { key: await node.createKey("watcher", "--allow", "monitor") });
  await see(monitor, "Seeing the state needs the permission to read this repository.");
  await see(monitor.getByRole("table", { name: "Timers" }), "payment");
});

test("a repository without packets shows its timers", async (t) => {
  const node = await production();
  await node.send("order/2", { text: "later", timer: "reminder", timer_in: "1h" });
  const page = await open(t, node, link("repos", "order/2"));
  await see(page.getByRole("table", { name: "Timers" }), "reminder");
});

test("a repository shows the sends that a full target refuses", async (t) => {
  const node = await production();
  await node.api("POST", "/v1/namespaces", { name: "small", backlog_packets: 2 });
  node.namespace = "small";
  await createGroup(node, "sources", { repos: ["source"] });
  await createGroup(node, "targets", { repos: ["target"] });
  for (const text of ["1", "2"]) await node.send("target", { text });
  await node.send("source", { text: "go" });
  await work(node, "sources", 1, { outcome: "done", next: Array.from({ length: 10 }, () => ({ repo_id: "target", text: "x" })) });
  const page = await open(t, node, link("repos", "source"));
  await see(page.getByRole("region", { name: "Waiting sends" }), /target began to refuse them/);
});

test("a seek of a stateful group asks what becomes of the states", async (t) => {
  const node = await production();
  await createGroup(node, "orders", { stateful: true });
  const page = await open(t, node, link("groups", "orders"));
  await button(page, "Seek").click();
  await dialogOf(page).getByLabel("Continue at").fill("now");
  assert.ok(await button(dialogOf(page), "Seek").isDisabled());
  await dialogOf(page).getByLabel("State").selectOption("reset");
  await see(dialogOf(page), "--state reset");
  await confirm(page, "Seek");
  await see(page, "The group continues with");
});
