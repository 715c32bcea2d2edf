import { errorOf } from "../errors.js";
/** The lowest feature level of a cluster that this client works with. */
const LOWEST_LEVEL = 19;
/** Finds out whether all nodes know timers. An older node would ignore a timer's fields, and deliver its packet at once. */
export class TimerSupport {
    connection;
    /** A refusal is not remembered, because the cluster may be updated at any time. */
    confirmed = false;
    asking;
    constructor(connection) {
        this.connection = connection;
    }
    /** Returns undefined if the support is known. Otherwise it asks the cluster. Callers with the same signal share one request. */
    require(options) {
        if (this.confirmed)
            return undefined;
        if (this.asking !== undefined && this.asking.signal === options.signal)
            return this.asking.answer;
        const answer = this.ask(options).finally(() => {
            if (this.asking?.answer === answer)
                this.asking = undefined;
        });
        this.asking = { signal: options.signal, answer };
        return answer;
    }
    async ask(options) {
        const { connection } = this;
        const level = await connection.retry({ ...options, repeatable: true }, async (address) => {
            const cluster = await connection.jsonAt(address, { method: "GET", path: "/v1/cluster", signal: options.signal });
            if (!cluster.cluster_id)
                throw errorOf("UNAVAILABLE", "the node has not joined its cluster yet");
            return cluster.feature_level ?? 0;
        });
        if (level < LOWEST_LEVEL) {
            const remedy = "update all nodes to 0.6.0, then run `waystation upgrade --yes`";
            throw errorOf("UNIMPLEMENTED", `the cluster has feature level ${level}, and this version needs ${LOWEST_LEVEL}: ${remedy}`);
        }
        this.confirmed = true;
    }
}
