"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.inheritTsx = inheritTsx;
const node_module_1 = require("node:module");
const node_path_1 = require("node:path");
const node_url_1 = require("node:url");
const native_js_1 = require("./native.js");
/** Matches `tsx`, `tsx/esm` and the paths that they resolve to, with or without `--import=`. */
const LOADER = /^(?:--import=)?(tsx(?:\/esm)?|.*[\\/]tsx[\\/]dist[\\/](?:loader|esm[\\/]index)\.mjs)$/;
/** Registers the tsx loader in this thread if the program uses tsx. On older versions of Node.js, threads do not inherit the loader. */
async function inheritTsx() {
    const flags = [...process.execArgv, ...(process.env.NODE_OPTIONS ?? "").split(" ")];
    const loader = flags.map((flag) => LOADER.exec(flag)?.[1]).find(Boolean);
    if (loader === undefined)
        return;
    const load = (0, node_module_1.createRequire)(loader.startsWith("file:") ? loader : (0, node_path_1.resolve)(loader));
    // Load the ESM build of tsx's API, because the CommonJS build cannot find its own hooks.
    const esm = await (0, native_js_1.importModule)((0, node_url_1.pathToFileURL)(load.resolve("tsx/esm/api").replace(/\.cjs$/, ".mjs")).href);
    for (const api of [load("tsx/cjs/api"), esm])
        api.register();
}
