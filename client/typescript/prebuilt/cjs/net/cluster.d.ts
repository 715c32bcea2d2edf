import type { NodeState } from "./nodes.js";
export declare const CLUSTER_HEADER = "x-waystation-cluster";
/** The answer to a probe. `stated` is the id of the node's cluster. A proxy states none. */
export interface Probed {
    state: NodeState;
    stated: string | undefined;
}
/** Remembers the client's cluster. */
export declare class Cluster {
    private readonly given;
    private readonly probe;
    id: string | undefined;
    /** The id that each address has stated last. */
    private readonly stated;
    /** The other clusters that a warning has named. */
    private readonly reported;
    private calling;
    /** `probe` never rejects. */
    constructor(given: readonly string[], probe: (address: string) => Promise<Probed>);
    /** Records the id that a node has stated. */
    heard(address: string, stated: string | undefined): void;
    /** Chooses a cluster, unless the client has one. */
    choose(): void;
    /** Leaves the cluster unless one of its nodes answers. Earlier probes do not count: they may have failed while the client's own network was down. */
    rollCall(addresses: readonly string[], closed: AbortSignal): Promise<void>;
    /** Whether a node of the cluster answers, even if it is not ready. */
    private answers;
    /** The id that most of the given addresses have stated. In a tie, the earlier address wins. */
    private commonest;
    private reportOthers;
}
