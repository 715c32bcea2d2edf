import type { CallOptions, Connection } from "./connection.js";
/** Finds out whether all nodes know timers. An older node would ignore a timer's fields, and deliver its packet at once. */
export declare class TimerSupport {
    private readonly connection;
    /** A refusal is not remembered, because the cluster may be updated at any time. */
    private confirmed;
    private asking;
    constructor(connection: Connection);
    /** Returns undefined if the support is known. Otherwise it asks the cluster. Callers with the same signal share one request. */
    require(options: CallOptions): Promise<void> | undefined;
    private ask;
}
