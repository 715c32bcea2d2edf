import { createRequire } from "node:module";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { importModule } from "./native.js";
/** Matches `tsx`, `tsx/esm` and the paths that they resolve to, with or without `--import=`. */
const LOADER = /^(?:--import=)?(tsx(?:\/esm)?|.*[\\/]tsx[\\/]dist[\\/](?:loader|esm[\\/]index)\.mjs)$/;
/** Registers the tsx loader in this thread if the program uses tsx. On older versions of Node.js, threads do not inherit the loader. */
export async function inheritTsx() {
    const flags = [...process.execArgv, ...(process.env.NODE_OPTIONS ?? "").split(" ")];
    const loader = flags.map((flag) => LOADER.exec(flag)?.[1]).find(Boolean);
    if (loader === undefined)
        return;
    const load = createRequire(loader.startsWith("file:") ? loader : resolve(loader));
    // Load the ESM build of tsx's API, because the CommonJS build cannot find its own hooks.
    const esm = await importModule(pathToFileURL(load.resolve("tsx/esm/api").replace(/\.cjs$/, ".mjs")).href);
    for (const api of [load("tsx/cjs/api"), esm])
        api.register();
}
