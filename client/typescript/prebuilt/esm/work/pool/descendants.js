// Finds and kills a handler's subprocesses, so that they do not run during the packet's next attempt. A process group
// would be simpler, but the subprocesses would then miss the signals from the terminal and the supervisor.
import { readdirSync, readFileSync } from "node:fs";
/** Returns the ids of all descendants of a process, parents first. It works only on Linux. */
export function descendants(pid) {
    const children = (unlessGone(() => readdirSync(`/proc/${pid}/task`)) ?? [])
        .flatMap((thread) => unlessGone(() => readFileSync(`/proc/${pid}/task/${thread}/children`, "utf8").match(/\d+/g)) ?? [])
        .map(Number);
    return [...children, ...children.flatMap(descendants)];
}
export function killAll(pids) {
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
