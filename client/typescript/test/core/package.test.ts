// These tests run programs in separate processes. The programs import a fresh build of the package from their node_modules.
import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { copyFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { compileFunction, createContext, runInNewContext } from "node:vm";
import { build, type BuildOptions } from "esbuild";
import type TypeScript from "typescript";
import type { Client } from "../../src/node.js";
import { temporaryNode } from "../../src/testing.js";
import { eventually, freeAddress, LIMIT, numbers, sharedTeam, stored } from "./support.js";

const ts = createRequire(import.meta.url)("typescript") as typeof TypeScript; // `import` would first scan all of it for exports
const source = fileURLToPath(new URL("../../..", import.meta.url));
const app = mkdtempSync(join(tmpdir(), "waystation-app-"));
const team = sharedTeam();

before(() => {
  const installed = join(app, "node_modules", "waystation");
  mkdirSync(installed, { recursive: true });
  copyFileSync(join(source, "package.json"), join(installed, "package.json"));
  if (process.env.TEST_BUILT) cpSync(join(source, "dist"), join(installed, "dist"), { recursive: true });
  else execFileSync(process.execPath, [join(source, "scripts", "build.js"), join(installed, "dist")]);
});
after(() => rmSync(app, { recursive: true }));

function run(name: string, text: string, env: object = {}, folder = app, flags: string[] = []): Promise<{ failed: boolean; stdout: string; stderr: string }> {
  writeFileSync(join(folder, name), text);
  const options = { cwd: folder, env: { ...process.env, WAYSTATION_ADDR: team().address, ...env }, ...LIMIT };
  return new Promise((resolve) => execFile(process.execPath, [...flags, name], options, (error, stdout, stderr) => resolve({ failed: error !== null, stdout, stderr })));
}

async function bundle(contents: string, options: BuildOptions): Promise<string> {
  const { outputFiles, warnings } = await build({ ...options, stdin: { contents, resolveDir: app }, bundle: true, minify: true, write: false });
  assert.deepEqual(warnings, []);
  return outputFiles[0]!.text;
}

test("a program that ends normally sends its queue, with import and with require", LIMIT, async () => {
  for (const [name, load] of [["queue.mjs", 'import { Client } from "waystation"'], ["queue.cjs", 'const { Client } = require("waystation")']] as const) {
    const ended = await run(name, `${load}; const relay = new Client(); for (let i = 0; i < 1500; i++) relay.publish("${name}", String(i));`);
    assert.deepEqual(ended, { failed: false, stdout: "", stderr: "" });
    assert.deepEqual(await stored(team().client(), name), numbers(1500));
  }
});

test("a program says what it could not send", LIMIT, async () => {
  const program = 'const relay = new (require("waystation").Client)(undefined, { timeoutMs: 300 }); relay.publish("acme/api", "x");';
  const unreachable = await run("unreachable.cjs", program, { WAYSTATION_ADDR: await freeAddress() });
  assert.ok(unreachable.failed);
  assert.match(unreachable.stderr, /the packet for "acme\/api"/);
  const exited = await run("exit.cjs", `${program} process.exit(0);`);
  assert.ok(exited.failed);
  assert.match(exited.stderr, /"acme\/api".*no receipt.*await close\(\)/);
});

test("import and require share their classes", LIMIT, async () => {
  const { stdout, stderr } = await run("both.mjs", `
    import { createRequire } from "node:module";
    import * as imported from "waystation";
    const required = createRequire(import.meta.url)("waystation");
    console.log(Object.keys(required).filter((name) => imported[name] !== required[name]), Object.keys(required).includes("Dead"));`);
  assert.equal(stdout, "[] true\n", stderr);
});

test("the types of all entries fit together, for a bundler and an old target too", LIMIT, () => {
  const file = join(app, "typed.mts");
  writeFileSync(file, `
    import type { Client } from "waystation";
    import { temporaryNode } from "waystation/testing";
    export { threads } from "waystation/pool";
    export const relay: Promise<Client> = temporaryNode().then((node) => node.client());
    // @ts-expect-error: a number is no content
    relay.then((client) => client.publish("r", 17));`);
  const options = { strict: true, target: ts.ScriptTarget.ES2018, module: ts.ModuleKind.Preserve, types: [], skipDefaultLibCheck: true };
  const faults = ts.getPreEmitDiagnostics(ts.createProgram([file], options));
  assert.deepEqual(faults.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, "\n")), []);
});

test("a pool loads TypeScript under tsx", LIMIT, async () => {
  const tsx = (entry: string) => createRequire(import.meta.url).resolve(entry);
  for (const [type, flags] of [["module", [tsx("tsx/cli")]], ["commonjs", ["--import", tsx("tsx")]]] as const) {
    const folder = join(app, type);
    mkdirSync(folder);
    writeFileSync(join(folder, "package.json"), JSON.stringify({ type }));
    // These files need tsx, because Node.js alone supports neither enums nor imports without an extension.
    writeFileSync(join(folder, "verdict.ts"), 'export enum Verdict { Good = "good" }');
    writeFileSync(join(folder, "x.ts"), 'import { Verdict } from "./verdict"; export default (): Verdict => Verdict.Good;');
    const { stdout, stderr } = await run("main.mts", `
      import { Client } from "waystation";
      import { processes, threads } from "waystation/pool";
      for (const pool of [threads, processes]) {
        const [relay, group] = [new Client(), "${type}-" + pool.name];
        await relay.admin.createGroup({ name: group, repos: [group] });
        void relay.work(group, pool("x.ts"));
        console.log((await relay.call(group, "", { group })).text);
        await relay.close();
      }`, {}, folder, [...flags]);
    assert.equal(stdout, "good\ngood\n", stderr);
  }
});

/** Returns the source of a program that starts a worker, calls it, and follows the live output. */
const roundTrip = (name: string) => `
  import { Client } from "waystation";
  export async function activate(address, key) {
    const relay = new Client(address, { key, compression: "gzip" });
    await relay.admin.createGroup({ name: "${name}", repos: ["${name}"] });
    const worker = relay.work("${name}", (packet) => { packet.output.write("live "); return String(packet.text.length); });
    const { sequence } = await relay.publish("${name}", "x".repeat(5000));
    let text = "";
    for await (const event of relay.follow("${name}", sequence, { group: "${name}" })) text += event.text ?? event.result?.text ?? "";
    text += await relay.publish("", "").catch((error) => " " + error.name);
    await relay.close();
    await worker;
    return text;
  }`;

test("a bundle for an editor extension works without node_modules", LIMIT, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "waystation-extension-"));
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "extension.js"), await bundle(roundTrip("editor"), { platform: "node", format: "cjs" }));
  const ended = await run("host.js", 'require("./extension.js").activate().then(console.log)', {}, folder);
  assert.deepEqual(ended, { failed: false, stdout: "live 5000 InvalidArgumentError\n", stderr: "" });
});

const web = {
  AbortController, URL, URLSearchParams, TextEncoder, TextDecoder, Blob, CompressionStream, DecompressionStream,
  crypto, performance, atob, btoa, setTimeout, clearTimeout, setInterval, clearInterval, queueMicrotask, console,
};

test("a bundle for the web needs only the web's APIs", LIMIT, async () => {
  const code = await bundle(roundTrip("web"), { platform: "browser", format: "iife", globalName: "extension" });
  const fetchUncached = (url: string, init: RequestInit) => ("cache" in init && init.cache === "no-store" ? fetch(url, init) : assert.fail("Next.js 14 would cache this"));
  const context = { ...web, fetch: fetchUncached, Request, address: team().address, key: team().key };
  assert.equal(await runInNewContext(`${code}; extension.activate(address, key)`, context), "live 5000 InvalidArgumentError");
});

test("a bundle that uses require works in a runtime that refuses the option cache, as an older workerd does", LIMIT, async () => {
  const program = 'exports.publish = (address, key) => new (require("waystation").Client)(address, { key, timeoutMs: 20000 }).publish("workerd", "x");';
  const code = await bundle(program, { platform: "browser", conditions: ["workerd"], format: "iife", globalName: "worker" });
  function refuseCache(_: string, init: object): void {
    if ("cache" in init) throw new Error("The 'cache' field on 'RequestInitializerDict' is not implemented.");
  }
  const strictFetch = (url: string, init: RequestInit) => (refuseCache(url, init), fetch(url, init));
  const context = { ...web, fetch: strictFetch, Request: refuseCache, process: { versions: { node: "20" } }, address: team().address, key: team().key };
  assert.equal(await runInNewContext(`${code}; worker.publish(address, key).then((receipt) => receipt.sequence)`, context), 1);
});

test("require works as under Jest's jsdom: with a browser's conditions, in another realm, and without fetch or TextEncoder", LIMIT, async (t) => {
  const options = { stdin: { contents: 'require("waystation")', resolveDir: app }, absWorkingDir: app, platform: "browser", conditions: [] as string[] } as const;
  const { metafile } = await build({ ...options, bundle: true, write: false, metafile: true });
  // The jsdom of Jest 29 lacks URL.canParse and AbortSignal.throwIfAborted.
  const oldUrl = Object.defineProperty(class extends URL {}, "canParse", { value: undefined });
  class OldAbortController extends AbortController {
    constructor() {
      super();
      Object.defineProperty(this.signal, "throwIfAborted", { value: undefined });
    }
  }
  const timers = { setTimeout, clearTimeout, setInterval, clearInterval };
  const context = createContext({ ...timers, process, AbortController: OldAbortController, URL: oldUrl, URLSearchParams, crypto, performance, atob, btoa });
  const modules = new Map<string, { exports: unknown }>();
  function load(path: string): unknown {
    if (!modules.has(path)) {
      const require = (name: string): unknown => (name.startsWith(".") ? load(join(path, "..", name)) : createRequire(path)(name));
      const module = { exports: {}, require };
      modules.set(path, module);
      compileFunction(readFileSync(path, "utf8"), ["module", "exports", "require"], { parsingContext: context }).call(undefined, module, module.exports, require);
    }
    return modules.get(path)!.exports;
  }
  const loaded = load(join(app, metafile.inputs["<stdin>"]!.imports[0]!.path)) as { Client: typeof Client };
  const relay = new loaded.Client(team().address, { key: team().key, wireCompression: true });
  t.after(() => relay.close());
  assert.equal((await relay.publish("jsdom", "x".repeat(10_000))).sequence, 1);
});

test("a temporary node ends with its program, and leaves no files", LIMIT, async () => {
  const folder = join(app, "tmp");
  mkdirSync(folder);
  const { stdout, stderr } = await run("forgets.mjs", `
    import { temporaryNode } from "waystation/testing";
    const node = await temporaryNode({ args: ["--partitions", "1"] });
    await node.client().publish("r", "x");
    console.log(node.address);`, { TMPDIR: folder, WAYSTATION_NAMESPACE: "of-a-real-cluster" });
  assert.match(stdout, /^http:/, stderr);
  await eventually(() => fetch(stdout.trim()).then(() => false, () => true));
  assert.deepEqual(readdirSync(folder), []);
});

test("a temporary node that cannot start says why", LIMIT, async () => {
  await assert.rejects(temporaryNode({ binary: join(app, "none") }), /set WAYSTATION_BIN/);
  await assert.rejects(temporaryNode({ args: ["--no-such-flag"] }), /no-such-flag/);
});

test("the root's package.json, which git installs use, equals the client's", () => {
  type Manifest = Record<string, unknown>;
  const client = JSON.parse(readFileSync(join(source, "package.json"), "utf8")) as Manifest;
  const root = JSON.parse(readFileSync(join(source, "..", "..", "package.json"), "utf8").replaceAll("client/typescript/prebuilt", "dist")) as Manifest;
  // The root manifest has no scripts, because pnpm refuses to install a package with scripts from Git.
  delete client.scripts;
  delete client.devDependencies;
  // The root manifest omits `type: "module"`, because that would affect the repository's other scripts. Each folder of dist sets its own type.
  assert.deepEqual({ ...root, type: "module" }, { ...client, "//": root["//"] });
  for (const path of JSON.stringify(client).match(/(?<=")\.\/dist\/[^"]+/g)!) assert.ok(existsSync(join(app, "node_modules", "waystation", path)), path);
});
