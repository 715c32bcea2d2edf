import { errorOf, type WaystationError } from "../errors.js";
import type { Connection } from "../net/connection.js";
import { randomName } from "../wire/bytes.js";
import { malformed } from "../wire/reader.js";
import { Writer } from "../wire/writer.js";

/**
 * The client's producer name and epoch. An epoch is one generation of packet numbers. The node accepts only the highest epoch. If the name
 * is random, it is unique, so the client raises the epoch itself. If the user has set the name, the cluster issues the epochs.
 */
export class Producer {
  /** The producer's name, encoded as the first field of a Position message. */
  readonly field: Uint8Array;
  /** The epoch in which a new repository's packets are numbered. For a name that the user set, it is 0 until `open` succeeds. */
  epoch: number;
  /** The highest epoch that the client may pick itself. Opening the name again is the last resort, because that fences a newer process. */
  lastEpoch = 0;
  /** True while the client waits for a new epoch. It stays true after a failed request, because the cluster may have issued the epoch. */
  awaitsEpoch = false;
  private opening: Promise<void> | undefined;

  constructor(private readonly connection: Connection, readonly stableName: string | undefined) {
    this.field = new Writer().string(1, stableName ?? randomName()).finish();
    this.epoch = stableName === undefined ? 1 : 0;
  }

  /** Asks the cluster for the next epoch of the user's producer name, without retries. Concurrent calls share one request. */
  open(signal: AbortSignal): Promise<void> {
    const request = { method: "POST", path: "/v1/producers", body: { producer: this.stableName } } as const;
    const ask = () => this.connection.json<{ epoch?: string; last_epoch?: string }>(request, { signal, repeatable: true, tries: 1 });
    this.awaitsEpoch = true;
    return (this.opening ??= ask()
      // An older process may have the first epoch from an earlier cluster or namespace.
      .then((answer) => (answer.last_epoch === "1" ? ask() : answer))
      .then((answer) => {
        if (!(Number(answer.epoch) > 0)) throw malformed("it has no epoch");
        this.epoch = Number(answer.epoch);
        this.lastEpoch = Number(answer.last_epoch ?? 0);
        this.awaitsEpoch = false;
      })
      .finally(() => (this.opening = undefined)));
  }

  fencedError(): WaystationError {
    return errorOf("FENCED", `another process opened the name ${JSON.stringify(this.stableName)}: give each process its own name`, { field: "producer" });
  }
}
