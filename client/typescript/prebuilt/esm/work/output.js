import { WaystationError } from "../errors.js";
import { onAbort, watchdog } from "../timing.js";
import { concat, toBase64, toBytes } from "../wire/bytes.js";
import { checkContent } from "../wire/packet.js";
import { nameOf } from "./name.js";
import { LeaseLost } from "./outcomes.js";
/** One byte more than the node's limit, so that the node marks longer output as truncated. */
const MAX_BYTES = (1 << 20) + 1;
const MAX_WRITE = 256 << 10;
/** How long a settlement waits for the packet's output to be sent. This is longer than a leader election. */
const FLUSH_MS = 10_000;
/** Sends one attempt's live output, one request at a time. The buffer is bounded because the node limits the size of the output. */
export class OutputWriter {
    context;
    packet;
    call;
    unsent = [];
    written = 0;
    stored = 0;
    sending;
    givenUp = new AbortController();
    constructor(context, packet, call) {
        this.context = context;
        this.packet = packet;
        this.call = call;
    }
    write(data) {
        checkContent(data);
        const call = this.call();
        if (call.ended || call.reason !== undefined || this.givenUp.signal.aborted)
            return;
        const bytes = new Uint8Array(toBytes(data).subarray(0, MAX_BYTES - this.written));
        if (bytes.length === 0)
            return;
        this.unsent.push(bytes);
        this.written += bytes.length;
        this.sending ??= this.sendAll(call);
    }
    /** If output is pending, returns a promise that resolves once all of it is stored or dropped. Otherwise returns undefined. */
    flush() {
        if (this.sending === undefined)
            return undefined;
        return this.sending.then(watchdog(FLUSH_MS, () => this.givenUp.abort(new Error("the node did not store it in time"))));
    }
    async sendAll(call) {
        const unlisten = onAbort([call.signal], (reason) => {
            if (reason instanceof LeaseLost)
                this.givenUp.abort(reason);
        });
        try {
            while (this.unsent.length > 0) {
                const all = concat(this.unsent);
                this.unsent = all.length > MAX_WRITE ? [all.subarray(MAX_WRITE)] : [];
                await this.send(all.subarray(0, MAX_WRITE));
            }
        }
        catch (error) {
            this.givenUp.abort();
            this.unsent = [];
            const leaseEnded = error instanceof LeaseLost || (error instanceof WaystationError && error.code === "STALE_LEASE");
            if (!leaseEnded)
                this.context.config.onWarning(`live output of ${nameOf(this.packet)} was lost`, error);
        }
        finally {
            unlisten();
            this.sending = undefined;
        }
    }
    /** Sends output, and retries after temporary failures. Retries are safe because the node ignores duplicate bytes. */
    async send(data) {
        const { connection, config } = this.context;
        const { repo, sequence, leaseToken } = this.packet;
        const { signal } = this.givenUp;
        const path = `/v1/groups/${encodeURIComponent(config.group)}/output`;
        const body = { repo_id: repo, sequence, lease_token: leaseToken, offset: this.stored, data: toBase64(data) };
        const silenceMs = connection.answerLimitMs(connection.address, data.length);
        await connection.retry({ signal, repeatable: true, timeoutMs: Infinity }, async (address) => {
            try {
                await connection.send(address, { method: "POST", path, body, signal, silenceMs });
            }
            catch (error) {
                // GAP means that the node has lost earlier output. A retry cannot succeed, so throw a plain Error, which is not retried.
                throw error instanceof WaystationError && error.code === "GAP" ? new Error(error.message) : error;
            }
        });
        this.stored += data.length;
    }
}
