"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
// Kills a pool process when its parent has died. This runs in a separate thread, because a handler may block the main thread.
const node_worker_threads_1 = require("node:worker_threads");
const descendants_js_1 = require("./descendants.js");
setInterval(() => {
    if (process.ppid !== node_worker_threads_1.workerData)
        (0, descendants_js_1.killAll)([...(0, descendants_js_1.descendants)(process.pid), process.pid]);
}, 1000);
