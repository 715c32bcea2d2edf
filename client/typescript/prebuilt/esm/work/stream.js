import { errorOf, WaystationError } from "../errors.js";
import { watchdog } from "../timing.js";
import { malformed, Reader } from "../wire/reader.js";
import { readError } from "../wire/refusal.js";
import { FrameSplitter, MAX_FRAME_BYTES, PULSE } from "./messages.js";
/** The timeout for a silent stream. A healthy node sends a frame at least every 5 s. */
const SILENCE_MS = 12_000;
/** How long to wait for the last frame of a stream that is ending. */
const LAST_FRAME_MS = 1000;
/** How long packets wait for the first keep-alive request (pulse). Without a pulse, the node cannot detect a frozen process. */
const FIRST_PULSE_MS = 1000;
const FRAME_RESPONSE = 0;
const FRAME_END = 1;
const FRAME_GZIP = 2;
const ACCEPT_GZIP_FRAMES = { accept: "application/x-waystation-frames; compression=gzip" };
/** One work stream. The node's messages arrive in one long response. The worker sends each of its messages as a separate request. */
export class WorkStream {
    connection;
    address;
    listener;
    /** Whether the stream is ready to send the next message. */
    idle = false;
    /** The reason why the stream has ended, or undefined while it is open. */
    failure;
    path = "";
    /** The headers with which the stream was opened. */
    sent = {};
    closing = false;
    aborter = new AbortController();
    cancelDeadline = () => undefined;
    constructor(connection, address, group, open, listener) {
        this.connection = connection;
        this.address = address;
        this.listener = listener;
        this.endIn(connection.answerLimitMs(address, 0), "does not answer");
        this.receive(group, open).catch((error) => this.end(error));
    }
    send(message) {
        this.request("POST", message, () => {
            this.idle = this.failure === undefined;
            this.listener.wake();
        });
    }
    /** Tells the node that no more messages follow. The node then takes back the unstarted packets without counting an attempt, and ends the stream. */
    halfClose(keepReading) {
        this.closing = !keepReading;
        this.endIn(2 * LAST_FRAME_MS, "does not end the stream");
        this.request("DELETE", undefined, () => undefined);
    }
    /** Breaks the connection. The worker keeps its leases, and its next stream takes them over. */
    break(why) {
        this.end(errorOf("UNAVAILABLE", `${this.address} ${why}`));
    }
    async receive(group, body) {
        const path = `/v1/groups/${encodeURIComponent(group)}/work`;
        const headers = this.connection.compression.appliesTo(this.address) ? ACCEPT_GZIP_FRAMES : {};
        const response = await this.connection.stream(this.address, { method: "POST", path, body, headers, signal: this.aborter.signal, silenceMs: SILENCE_MS });
        const id = response.header("waystation-stream");
        if (!id)
            throw malformed("it has no header Waystation-Stream");
        this.cancelDeadline();
        this.sent = response.sent;
        this.path = `/v1/streams/${encodeURIComponent(id)}`;
        this.idle = this.failure === undefined;
        this.listener.wake();
        const pulseMs = Number(response.header("waystation-pulse-ms"));
        if (pulseMs > 0)
            await this.beginPulses(pulseMs);
        const frames = new FrameSplitter((type, payload) => this.onFrame(type, payload));
        await response.forEach((chunk) => {
            try {
                frames.push(chunk);
            }
            catch (error) {
                this.end(error);
            }
        });
        this.break("has closed the connection");
    }
    async beginPulses(intervalMs) {
        const { connection, address, path } = this;
        const headers = { ...connection.settings.headers(), "content-type": "application/x-protobuf" };
        const pulse = { address, method: "POST", path, headers, body: PULSE };
        const first = connection.pulses?.repeat(pulse, this.listener.progress, intervalMs, this.aborter.signal);
        if (this.listener.everServed)
            return;
        let cancel = () => undefined;
        await Promise.race([first, new Promise((resolve) => (cancel = watchdog(Math.min(intervalMs, FIRST_PULSE_MS), resolve)))]);
        cancel();
    }
    onFrame(type, payload) {
        if (this.failure !== undefined)
            return;
        if (type === FRAME_RESPONSE && !this.closing)
            this.listener.onResponse(payload);
        else if (type === FRAME_GZIP)
            this.onFrame(FRAME_RESPONSE, this.connection.compression.expandFrame(payload, MAX_FRAME_BYTES));
        else if (type === FRAME_END && payload.length > 0)
            this.end(this.connection.settings.reconsider(readError(new Reader(payload)), this.sent));
        else if (type === FRAME_END)
            this.break("has ended the stream");
    }
    request(method, body, taken) {
        const { connection, path } = this;
        this.idle = false;
        const silenceMs = connection.answerLimitMs(this.address, body?.length ?? 0);
        connection.send(this.address, { method, path, body, signal: this.aborter.signal, silenceMs }).then(taken, (error) => {
            // 404 only says that the stream has ended. Its last frame has the reason, such as a deleted group.
            if (error instanceof WaystationError && error.code === "NOT_FOUND")
                this.endIn(LAST_FRAME_MS, "does not know the stream");
            else
                this.end(error);
        });
    }
    endIn(ms, why) {
        this.cancelDeadline();
        if (this.failure === undefined)
            this.cancelDeadline = watchdog(ms, () => this.break(why));
    }
    end(failure) {
        this.failure ??= failure;
        this.idle = false;
        this.cancelDeadline();
        this.aborter.abort(failure);
        this.listener.wake();
    }
}
