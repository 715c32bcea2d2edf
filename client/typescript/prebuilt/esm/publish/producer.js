import { errorOf } from "../errors.js";
import { randomName } from "../wire/bytes.js";
import { malformed } from "../wire/reader.js";
import { Writer } from "../wire/writer.js";
/**
 * The client's producer name and epoch. A random name is unique, so each lane can raise its own epoch. For a stable name,
 * the cluster issues the epochs, and each new epoch fences the earlier epochs.
 */
export class Producer {
    connection;
    stableName;
    /** The producer's name, encoded as the first field of a Position message. */
    field;
    /** The epoch with which new lanes start. For a stable name, it is 0 until `open` succeeds. */
    epoch;
    /** Whether a requested epoch has not arrived yet. It stays true after a failed request, because the cluster may have issued the epoch. */
    awaitsEpoch = false;
    opening;
    constructor(connection, stableName) {
        this.connection = connection;
        this.stableName = stableName;
        this.field = new Writer().string(1, stableName ?? randomName()).finish();
        this.epoch = stableName === undefined ? 1 : 0;
    }
    /** Requests the next epoch of the stable name, without retries. Concurrent calls share one request. */
    open(signal) {
        const request = { method: "POST", path: "/v1/producers", body: { producer: this.stableName } };
        this.awaitsEpoch = true;
        return (this.opening ??= this.connection
            .json(request, { signal, repeatable: true, tries: 1 })
            .then((answer) => {
            if (!(Number(answer.epoch) > 0))
                throw malformed("it has no epoch");
            this.epoch = Number(answer.epoch);
            this.awaitsEpoch = false;
        })
            .finally(() => (this.opening = undefined)));
    }
    fencedError() {
        return errorOf("FENCED", `another process opened the name ${JSON.stringify(this.stableName)}: give each process its own name`, { field: "producer" });
    }
}
