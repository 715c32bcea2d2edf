// Takes the screenshot of `waystation demo` for the README. Run it with `make console-picture`.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { open, see } from "./harness";
import { binary } from "./harness/node";

test("the demo's overview", async (t) => {
  const demo = spawn(binary, ["demo", "--http", "127.0.0.1:0", "--output", "json"], { stdio: ["ignore", "pipe", "inherit"] });
  try {
    const address = await new Promise<string>((found, reject) => {
      createInterface(demo.stdout).on("line", (line) => {
        const { console: url } = JSON.parse(line) as { console?: string };
        if (url) found(new URL(url).origin);
      });
      demo.once("exit", () => reject(new Error("the demo has ended")));
    });
    // Wait until the charts have enough data.
    await pause(Number(process.env.DURATION || 200) * 1000);
    const page = await open(t, { address, key: "" }, "#/", { viewport: { width: 1280, height: 688 } });
    await see(page, "Needs attention");
    await see(page, "Packets in and out");
    await page.screenshot({ path: "../docs/start/console.png", caret: "initial" });
  } finally {
    if (demo.kill()) await once(demo, "exit");
  }
});
