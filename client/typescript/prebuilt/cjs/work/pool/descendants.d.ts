/** Returns the ids of all descendants of a process, parents first. It works only on Linux. */
export declare function descendants(pid: number): number[];
export declare function killAll(pids: number[]): void;
