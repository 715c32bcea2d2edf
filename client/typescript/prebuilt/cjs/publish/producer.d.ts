import { type WaystationError } from "../errors.js";
import type { Connection } from "../net/connection.js";
/**
 * The client's producer name and epoch. An epoch is one generation of packet numbers. The node accepts only the highest epoch. If the name
 * is random, it is unique, so the client raises the epoch itself. If the user has set the name, the cluster issues the epochs.
 */
export declare class Producer {
    private readonly connection;
    readonly stableName: string | undefined;
    /** The producer's name, encoded as the first field of a Position message. */
    readonly field: Uint8Array;
    /** The epoch in which a new repository's packets are numbered. For a name that the user set, it is 0 until `open` succeeds. */
    epoch: number;
    /** The highest epoch that the client may pick itself. Opening the name again is the last resort, because that fences a newer process. */
    lastEpoch: number;
    /** True while the client waits for a new epoch. It stays true after a failed request, because the cluster may have issued the epoch. */
    awaitsEpoch: boolean;
    private opening;
    constructor(connection: Connection, stableName: string | undefined);
    /** Asks the cluster for the next epoch of the user's producer name, without retries. Concurrent calls share one request. */
    open(signal: AbortSignal): Promise<void>;
    fencedError(): WaystationError;
}
