import { type WaystationError } from "../errors.js";
import type { Connection } from "../net/connection.js";
/**
 * The client's producer name and epoch. A random name is unique, so each lane can raise its own epoch. For a stable name,
 * the cluster issues the epochs, and each new epoch fences the earlier epochs.
 */
export declare class Producer {
    private readonly connection;
    readonly stableName: string | undefined;
    /** The producer's name, encoded as the first field of a Position message. */
    readonly field: Uint8Array;
    /** The epoch with which new lanes start. For a stable name, it is 0 until `open` succeeds. */
    epoch: number;
    /** Whether a requested epoch has not arrived yet. It stays true after a failed request, because the cluster may have issued the epoch. */
    awaitsEpoch: boolean;
    private opening;
    constructor(connection: Connection, stableName: string | undefined);
    /** Requests the next epoch of the stable name, without retries. Concurrent calls share one request. */
    open(signal: AbortSignal): Promise<void>;
    fencedError(): WaystationError;
}
