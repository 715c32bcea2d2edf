// Signing in at a real issuer, in the console and in a terminal. `make login-test` runs this file.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test, type TestContext } from "node:test";
import type { Page } from "playwright-core";
import { assertAccessible, button, eventually, go, open, row, secured, see, setHidden, startCluster, type TestNode } from "./harness";
import { consoleSecret, startKeycloak, tokenSeconds, type Keycloak } from "./harness/keycloak";
import { binary } from "./harness/node";

let node: TestNode;
let keycloak: Keycloak;

before(async () => {
  [node] = await startCluster(3, secured);
  keycloak = await startKeycloak([`${node.address}/`], {
    ada: ["/viewers"],
    bob: ["/viewers", "/ops"],
    cy: ["/viewers"],
    eve: ["/contractors/ops"],
  });
  writeFileSync(join(node.folder, "client.secret"), consoleSecret);
  const rule = (group: string, allow: string) =>
    `{${group}: {issuer: company, audience: [waystation, waystation-terminal], claims: {groups: /${group}}, allow: [${allow}]}}`;
  writeFileSync(
    join(node.folder, "access.yaml"),
    `cluster:
  issuers:
    company: {url: "${keycloak.issuer}", client_id: waystation, client_secret_file: client.secret, terminal_client_id: waystation-terminal}
namespaces:
  shop: {groups: {ci: }, rules: ${rule("viewers", "monitor, publish")}}
  tools: {groups: {lint: }, rules: ${rule("ops", "admin")}}
`,
  );
  await node.cli("apply", "-f", "access.yaml");
});
after(() => keycloak.stop());

async function enterPassword(page: Page, user: string): Promise<void> {
  await page.locator("#username").fill(user);
  await page.locator("#password").fill(user);
  await page.locator("#kc-login").click();
}

async function signIn(t: TestContext, user: string, link: string): Promise<Page> {
  const page = await open(t, node, link, { key: "", issuer: keycloak.origin });
  await button(page, "Continue with company").click();
  await enterPassword(page, user);
  return page;
}

/** Makes a request with the page's cookies, as the console would if it offered the action. */
function statusOf(page: Page, method: string, path: string): Promise<number> {
  return page.evaluate(async ([m, p]) => (await fetch(p!, { method: m, headers: { "Waystation-Console": "1" } })).status, [method, path]);
}

function awaitExpiry(check: () => Promise<void>): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 1000 * tokenSeconds)).then(() => eventually(check));
}

test("a person signs in, acts within the role, is refused outside it, and signs out", async (t) => {
  const page = await signIn(t, "ada", "#/groups");
  await row(page, "ci").waitFor();
  await see(page, "company:ada@example.com");
  assert.equal(page.url(), `${node.address}/#/groups`);
  assert.equal(await page.evaluate(() => sessionStorage.length + localStorage.length), 0);
  assert.ok((await page.context().cookies(`${node.address}/v1/`)).every((cookie) => cookie.httpOnly && cookie.secure));
  assert.equal(await statusOf(page, "POST", "v1/repos/r/packets"), 200);
  assert.equal(await statusOf(page, "DELETE", "v1/groups/ci"), 403);
  assert.equal(await button(page, "Create group").count(), 0);
  assert.match(await node.cli("audit", "--namespace", "shop"), /company:ada@example.com.*group delete/);

  const copy = await page.context().cookies(`${node.address}/v1/`);
  await button(page, "Sign out").click();
  await button(page, "Continue with company").waitFor();
  await assertAccessible(page);
  assert.equal(await statusOf(page, "GET", "v1/groups"), 401);
  await page.context().addCookies(copy);
  await awaitExpiry(async () => assert.equal(await statusOf(page, "GET", "v1/session"), 401));
});

test("a person has other rights in each namespace, and one in a subgroup of the same name is refused", async (t) => {
  const page = await signIn(t, "bob", "#/groups");
  await row(page, "ci").waitFor();
  await button(page, /Namespace/).click();
  await page.getByRole("link", { name: "tools" }).click();
  await row(page, "lint").waitFor();
  await button(page, "Create group").waitFor();
  await go(page, "#/groups?namespace=shop");
  await row(page, "ci").waitFor();
  await eventually(async () => assert.equal(await button(page, "Create group").count(), 0));

  await see((await signIn(t, "eve", "#/")).getByRole("alert"), /claim groups is "\/contractors\/ops"/);
});

test("a link with another tab's answer, or with a used code, signs nobody in", async (t) => {
  const page = await open(t, node, "#/", { key: "", issuer: keycloak.origin });
  await button(page, "Continue with company").click();
  await page.locator("#username").waitFor();
  const attempt = await page.context().cookies(`${node.address}/v1/`);
  const finished = page.waitForRequest(/finish-sign-in/);
  await enterPassword(page, "ada");
  const { search } = new URL((await finished).url());
  await button(page, "Sign out").waitFor();

  const other = await open(t, node, `${search}#//evil.example.com`, { key: "", issuer: keycloak.origin });
  await see(other.getByRole("alert"), /has not begun/);
  assert.equal(other.url(), `${node.address}/`);
  await other.context().addCookies(attempt);
  assert.equal(await statusOf(other, "POST", `v1/finish-sign-in${search}`), 401);
});

test("a session is renewed past its first token and a new signing key, and expires once the issuer has ended it", async (t) => {
  const page = await signIn(t, "cy", "#/groups");
  await row(page, "ci").waitFor();
  const providerType = "org.keycloak.keys.KeyProvider";
  await keycloak.admin("POST", "/components", { name: "new", providerId: "rsa-generated", providerType, config: { priority: ["200"] } });
  await awaitExpiry(async () => assert.equal(await statusOf(page, "GET", "v1/groups"), 200));
  await see(page, "company:cy@example.com");
  await keycloak.admin("POST", "/users/cy/logout");
  await awaitExpiry(() => see(page, /Your console session has ended.*expired/));
  assert.equal(await page.getByRole("row").count(), 0);
});

test("tabs that renew an expired token at once stay signed in", async (t) => {
  const page = await signIn(t, "ada", "#/groups");
  await row(page, "ci").waitFor();
  const tabs = [page, await page.context().newPage(), await page.context().newPage()];
  for (const tab of tabs) {
    await tab.goto(page.url());
    await row(tab, "ci").waitFor();
    await setHidden(tab, true);
  }
  await awaitExpiry(async () => assert.equal(await statusOf(page, "GET", "v1/groups"), 401));
  await Promise.all(tabs.map((tab) => tab.reload()));
  for (const tab of tabs) await row(tab, "ci").waitFor();
  assert.equal(await statusOf(page, "GET", "v1/session"), 200);
});

for (const flow of ["browser", "device"]) {
  test(`a terminal signs in by ${flow}, acts within the role, and signs out`, async (t) => {
    const home = mkdtempSync(join(node.folder, "home-"));
    writeFileSync(join(home, "ca.pem"), node.ca!);
    const env = {
      PATH: process.env.PATH,
      HOME: home,
      BROWSER: "true",
      WAYSTATION_ADDR: node.grpc,
      WAYSTATION_TLS_CA: join(home, "ca.pem"),
    };
    const start = (...args: string[]) => {
      const child = spawn(binary, args, { env });
      const command = { output: "", ended: once(child, "close").then(([code]): string => `${command.output}exit ${String(code)}`) };
      for (const output of [child.stdout, child.stderr]) output.on("data", (data: Buffer) => (command.output += data.toString()));
      child.stdin.end("content");
      t.after(() => child.kill());
      return command;
    };
    const login = start("login", ...(flow === "device" ? ["--device"] : []));
    const [, address, code] = await eventually(
      () => /(http\S+)(?: and enter the code (\S+))?\n/.exec(login.output) ?? assert.fail(login.output),
    );
    const page = await (await open(t, node, "#/", { key: "", locale: "en" })).context().newPage();
    await page.goto(address!);
    if (code) {
      await page.locator("[name=device_user_code]").fill(code);
      await page.keyboard.press("Enter");
    }
    await enterPassword(page, "ada");
    if (code) await page.locator("[name=accept]").click();
    assert.match(await login.ended, /signed in at company\nnamespaces: shop\n.*exit 0$/s);
    assert.match(await start("send", "--repo", "r").ended, /exit 0$/);
    assert.match(await start("group", "create", "mine").ended, /needs the permission admin.*exit 1$/s);
    assert.match(await start("logout").ended, /^signed out\nexit 0$/);
    assert.match(await start("status").ended, /waystation login.*exit 1$/s);
  });
}
