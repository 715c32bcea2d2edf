import type { Connection } from "../net/connection.js";
import { type Routes } from "../wire/publish.js";
/** A repository and its cached partition. `layout` records the hash seed and partition count for which the cache is valid. */
export interface Routed {
    /** The repository's name, or "" for a packet that may go to any node. */
    readonly repo: string;
    partition: number;
    layout: string;
}
export declare const ASK_FOR_ROUTES: {
    "waystation-routes": string;
};
export declare class Router {
    private readonly connection;
    /** A counter that changes whenever the address for a repository may have changed. */
    version: number;
    private readonly targets;
    private readonly addressOfNode;
    private advertised;
    private clusterId;
    private seed;
    /** The hash seed and the number of partitions, as text. Cached partitions are invalid once it changes. */
    private layout;
    private leaders;
    private refreshAt;
    constructor(connection: Connection);
    /** Whether the next request should ask which nodes lead the partitions. */
    get stale(): boolean;
    addressFor(lane: Routed): string;
    /** Records the partitions' leaders, as reported by the node at `address`. */
    learn(address: string, routes: Routes): void;
    /** Marks an address as unreachable. The address is not used until it answers a probe, unless no other node is known. */
    failed(address: string): void;
    /** Records that a node could not reach a packet's leader. The node may be cut off from the cluster, so its routes may be outdated. */
    doubt(address: string): void;
    /** For each partition, keeps the leader that has the higher term, because a node may report outdated leaders. */
    private mergeLeaders;
    private identify;
    /** Asks the selected addresses for their node ids and the partitions' leaders, by sending each a request without packets. */
    private probe;
    private target;
}
