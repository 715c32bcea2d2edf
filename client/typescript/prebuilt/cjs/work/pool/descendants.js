"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.descendants = descendants;
exports.killAll = killAll;
// Finds and kills a handler's subprocesses, so that they do not run during the packet's next attempt. A process group
// would be simpler, but the subprocesses would then miss the signals from the terminal and the supervisor.
const node_fs_1 = require("node:fs");
/** Returns the ids of all descendants of a process, parents first. It works only on Linux. */
function descendants(pid) {
    const children = (unlessGone(() => (0, node_fs_1.readdirSync)(`/proc/${pid}/task`)) ?? [])
        .flatMap((thread) => unlessGone(() => (0, node_fs_1.readFileSync)(`/proc/${pid}/task/${thread}/children`, "utf8").match(/\d+/g)) ?? [])
        .map(Number);
    return [...children, ...children.flatMap(descendants)];
}
function killAll(pids) {
    for (const pid of pids)
        unlessGone(() => process.kill(pid, "SIGKILL"));
}
function unlessGone(action) {
    try {
        return action();
    }
    catch {
        return undefined;
    }
}
