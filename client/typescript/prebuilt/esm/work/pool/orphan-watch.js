// Kills a pool process when its parent has died. This runs in a separate thread, because a handler may block the main thread.
import { workerData as parentPid } from "node:worker_threads";
import { descendants, killAll } from "./descendants.js";
setInterval(() => {
    if (process.ppid !== parentPid)
        killAll([...descendants(process.pid), process.pid]);
}, 1000);
