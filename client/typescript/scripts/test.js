// Runs test/**/*.test.ts. Arguments select files by a part of their path, or are flags of `node --test`:
//
//   npm test -- publish --test-name-pattern=gap
//
// --enable-source-maps gives stack traces the lines of the sources, but slows the start of each process.
// --built says that dist matches the sources, so that the tests of the package need not build it.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { buildSync } from "esbuild";

if (process.argv.includes("--built")) process.env.TEST_BUILT = "1";
const flags = process.argv.slice(2).filter((arg) => arg.startsWith("-") && arg !== "--built");
const parts = process.argv.slice(2).filter((arg) => !arg.startsWith("-"));
const sources = ["src", "test"]
  .flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)))
  .filter((path) => path.endsWith(".ts"));
const tests = sources
  .filter((path) => path.endsWith(".test.ts") && (parts.length === 0 || parts.some((part) => path.includes(part))))
  .map((path) => join("build", path.replace(/\.ts$/, ".js")));
if (tests.length === 0) {
  process.stderr.write(`no test file has ${parts.join(" or ")} in its path\n`);
  process.exit(2);
}

rmSync("build", { recursive: true, force: true });
buildSync({ entryPoints: sources, outdir: "build", outbase: ".", format: "esm", target: "node20", sourcemap: true });
// The tests mostly wait for nodes. By default, two cores would run one file at a time.
if (process.versions.node.localeCompare("20.10", "en", { numeric: true }) >= 0) flags.unshift("--test-concurrency=4");
// `go test` provides the service that runs the clusters. This one ends with this process.
if (!process.env.TEST_CLUSTERS) {
  const service = spawn("go", ["run", "./systemtest/production/serve"], { cwd: "../..", stdio: ["pipe", "pipe", "inherit"] });
  Object.assign(process.env, JSON.parse(String(await once(service.stdout, "data"))));
}
const { status } = spawnSync(process.execPath, ["--test", ...flags, ...tests], { stdio: "inherit" });
process.exit(status ?? 1);
