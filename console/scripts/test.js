// Runs tests: `unit`, `browser`, `screenshots`, `cost`, `picture`, `login`, or the files whose paths contain one of the arguments.
// `forms` and `views` are the two halves of `browser`. Without an argument it runs unit and browser tests.
// Arguments that begin with -- go to `node --test`.
import "./types.js";
import { build } from "esbuild";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { argv, env, execPath, exit, pid } from "node:process";

const root = join(import.meta.dirname, "..");
const out = join(root, "build", `test-${pid}`);
const flags = argv.slice(2).filter((arg) => arg.startsWith("--"));
const words = argv.slice(2).filter((arg) => !arg.startsWith("--"));

const find = (folder, ending) =>
  readdirSync(join(root, folder), { recursive: true })
    .filter((path) => path.endsWith(ending))
    .map((path) => join(folder, path));
const browser = find("test", ".test.ts");
const forms = ["access", "dead", "groups"].map((name) => join("test", `${name}.test.ts`));
const sets = {
  unit: find("src", ".test.ts"),
  browser,
  forms,
  views: browser.filter((path) => !forms.includes(path)),
  screenshots: find("test", ".shots.ts"),
  cost: ["test/cost.measure.ts"],
  login: ["test/login.keycloak.ts"],
  picture: ["test/readme.picture.ts"],
};
const select = (word) => sets[word] ?? Object.values(sets).flatMap((set) => set.filter((path) => path.includes(word)));
const files = [...new Set((words.length > 0 ? words : ["unit", "browser"]).flatMap(select))];
if (files.length === 0) throw new Error(`no test file matches ${words.join(" ")}`);

function node(args, variables = {}) {
  return spawnSync(execPath, args, { cwd: root, stdio: "inherit", env: { ...env, ...variables } }).status ?? 1;
}

// The browser's test files are dealt out to processes that run side by side, each with one Chromium and one cluster.
// The unit tests share one process.
const processes = 2;
const chosen = (set) => files.filter((path) => set.includes(path)).sort();
const shares = Array.from({ length: processes }, (_, n) => chosen(sets.browser).filter((_, i) => i % processes === n));
const bundles = [...shares, chosen(sets.unit)].filter((paths) => paths.length > 0);
const entries = files.filter((path) => !bundles.flat().includes(path));
mkdirSync(out, { recursive: true });
for (const [n, paths] of bundles.entries()) {
  const entry = join(out, `tests-${n}.ts`);
  writeFileSync(entry, paths.map((path) => `import ${JSON.stringify(join(root, path))};\n`).join(""));
  entries.push(relative(root, entry));
}

// Node.js 20 cannot run TypeScript.
await build({
  absWorkingDir: root,
  entryPoints: entries,
  outdir: out,
  outbase: ".",
  bundle: true,
  packages: "external",
  platform: "node",
  format: "esm",
  sourcemap: "inline",
  loader: { ".css": "empty" },
});

const fresh = env.CONSOLE_DEV === "1" ? { CONSOLE_DIST: join(out, "dist") } : {};
const compiled = entries.map((path) => join(out, path.replace(/\.ts$/, ".js")));
const status =
  (fresh.CONSOLE_DIST && node(["scripts/build.js", fresh.CONSOLE_DIST])) ||
  node(["--enable-source-maps", "--test", `--test-concurrency=${processes}`, "--test-reporter=spec", ...flags, ...compiled], fresh);
rmSync(out, { recursive: true, force: true });
exit(status);
