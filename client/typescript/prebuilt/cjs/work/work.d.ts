import type { Compression } from "../compression.js";
import type { Connection } from "../net/connection.js";
import type { Tracing } from "../tracing/tracing.js";
import type { Delivery } from "./delivery.js";
import { type AcrossOptions, type WorkOptions } from "./options.js";
import { type AcrossHandler, type BatchHandler, type Handler } from "./packet.js";
/** The workers of one client. */
export declare class Workers {
    private readonly connection;
    private readonly compression;
    private readonly flush;
    private readonly tracing?;
    private readonly running;
    constructor(connection: Connection, compression: Compression, flush: () => Promise<void>, tracing?: Tracing | undefined);
    work(group: string, handler: Handler<Delivery>, options: WorkOptions): Promise<void>;
    workBatch(group: string, handler: BatchHandler<Delivery>, options: WorkOptions): Promise<void>;
    workAcross(group: string, handler: AcrossHandler<Delivery>, { size, waitMs, ...options }: AcrossOptions): Promise<void>;
    /** Drains all workers, and resolves when they have ended. Running handlers are aborted, and their packets released. */
    stop(): Promise<void>;
    private wrapped;
    private run;
}
