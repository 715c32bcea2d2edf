import { isBytes } from "../check.js";
import { closedError, errorOf, KeyReplacedError, WaystationError } from "../errors.js";
import { backoffMs, onAbort, sleep, throwIfAborted, watchdog } from "../timing.js";
import { readAll, toBytes } from "../wire/bytes.js";
import { decodeText, malformed } from "../wire/reader.js";
import { Cluster, CLUSTER_HEADER } from "./cluster.js";
import { errorFromNetwork, errorFromResponse } from "./failures.js";
import { Nodes } from "./nodes.js";
import { isLoopback } from "./settings.js";
import { WireCompression } from "./wire-compression.js";
const DISCOVERY_INTERVAL_MS = 15_000;
const MAX_ADDRESSES = 64;
export const SILENCE_MS = 10_000;
/** From this size on, a body gets more time on a slow link. */
const LARGE_BODY = 16 << 10;
export const MAX_ANSWER = 256 << 20;
const PROBE = { method: "GET", path: "/readyz", accept: 503, silenceMs: 3000, background: true };
/** The client's connection to its cluster. It sends requests to a chosen node, and can retry them at other nodes. */
export class Connection {
    settings;
    platform;
    timeoutMs;
    /** The configured addresses, followed by the discovered addresses. */
    addresses;
    nodes;
    cluster;
    compression;
    transport;
    closing = new AbortController();
    current = 0;
    discoverAt = 0;
    /** The extra time for each byte of a large body. It grows when such a request times out, up to the slowest rate that a node accepts. */
    uploadMsPerByte = 0;
    constructor(settings, platform, timeoutMs, wireCompression) {
        this.settings = settings;
        this.platform = platform;
        this.timeoutMs = timeoutMs;
        this.compression = new WireCompression(wireCompression, platform.wireGzip);
        this.addresses = [...settings.addresses];
        this.nodes = new Nodes(this.addresses, async (address, signal) => (await this.probe(address, signal)).state);
        this.cluster = new Cluster(settings.addresses, (address) => this.probe(address));
        this.transport = platform.transport(settings.certificates);
    }
    /** A signal that aborts with a ClosedError when the client is closed. */
    get closed() {
        return this.closing.signal;
    }
    get pulses() {
        return this.transport.pulses;
    }
    /** The address of the node to use. It changes if that node fails or a nearer one answers. Await the first probes before reading it. */
    get address() {
        return this.nodes.pick(this.current % this.addresses.length);
    }
    /** Records that an address has failed, and switches to the next node unless another request has already switched. */
    failed(address) {
        if (address === this.address)
            this.current = (this.addresses.indexOf(address) + 1) % this.addresses.length;
        this.nodes.avoid(address);
    }
    async probe(address, signal) {
        try {
            const response = await this.stream(address, { ...PROBE, signal });
            await readAll(response.body, MAX_ANSWER);
            return { state: response.status === PROBE.accept ? "unready" : "serving", stated: response.header(CLUSTER_HEADER) };
        }
        catch (error) {
            // The node counts as serving even after an HTTP error status, because a proxy may block only the probe's route.
            const answered = error instanceof WaystationError && error.cause === undefined && !["UNKNOWN", "CLOSED"].includes(error.code);
            return { state: answered ? "serving" : "down", stated: undefined };
        }
    }
    /** Adds the address of a confirmed cluster member. If the list is full, the oldest discovered address is removed. */
    add(address) {
        if (this.addresses.includes(address))
            return;
        const given = this.settings.addresses.length;
        if (this.addresses.push(address) > given + MAX_ADDRESSES)
            this.addresses.splice(given, 1);
    }
    /** Adds the scheme to an address that the node at `from` has advertised. Returns undefined if this client cannot use the address. */
    advertised(host, from) {
        try {
            const address = this.settings.origin(`${new URL(from).protocol}//${host}`);
            const unspecified = ["0.0.0.0", "[::]"].includes(new URL(address).hostname);
            return unspecified || (isLoopback(address) && !isLoopback(from)) ? undefined : address;
        }
        catch {
            return undefined; // the address is invalid, or using it would send the key without TLS
        }
    }
    /** Finds the cluster's other nodes in the background, and adds their addresses. It does nothing if it ran recently. */
    discover() {
        if (performance.now() < this.discoverAt)
            return;
        this.discoverAt = performance.now() + DISCOVERY_INTERVAL_MS;
        const describe = (address) => this.jsonAt(address, { method: "GET", path: "/v1/cluster", silenceMs: 2000, background: true });
        const from = this.address;
        describe(from)
            .then((cluster) => Promise.allSettled(cluster.nodes.map(async (node) => {
            const address = this.advertised(node.addresses.http, from);
            if (address === undefined || node.state === "down" || this.addresses.includes(address))
                return;
            if ((await describe(address)).cluster_id === cluster.cluster_id)
                this.add(address);
        })))
            .catch(() => (this.discoverAt = performance.now() + 1000));
    }
    /**
     * Sends a request once, and resolves when the headers of a successful answer have arrived. The caller must read the
     * body. Both this method and reading the body can throw a WaystationError, or the reason of the request's signal.
     */
    async stream(address, request) {
        const { method, path, body, signal, silenceMs = SILENCE_MS, headMs = silenceMs } = request;
        if (this.settings.tokens)
            await this.settings.tokens.refresh();
        throwIfAborted(signal);
        throwIfAborted(this.closed);
        const headers = Object.assign(this.settings.headers(), request.headers);
        const isProbe = path === PROBE.path;
        if (!isProbe)
            this.cluster.choose();
        if (this.cluster.id !== undefined)
            headers[CLUSTER_HEADER] = this.cluster.id;
        const binary = isBytes(body);
        if (body)
            headers["content-type"] = binary ? "application/x-protobuf" : "application/json";
        const bytes = binary ? body : body && toBytes(JSON.stringify(body));
        const exchange = this.transport.send({ address, method, path, headers, body: bytes }, request.background ?? false);
        let aborted;
        let silent = false;
        let heardAt = -Infinity;
        let hungUp = false;
        const node = request.background ? undefined : this.nodes.at(address);
        const hangUp = () => {
            hungUp = true;
            exchange.abort();
        };
        const forget = onAbort([signal, this.closed], (reason) => {
            aborted = reason;
            node?.requests.delete(hangUp);
            exchange.abort();
        });
        const unlisten = () => {
            forget();
            node?.requests.delete(hangUp);
        };
        if (node) {
            node.requests.add(hangUp);
            node.sent = true;
            this.nodes.watch();
        }
        const guard = async (step, limitMs = silenceMs) => {
            const expire = () => {
                const leftMs = heardAt + limitMs - performance.now();
                if ((silent = leftMs <= 0))
                    exchange.abort();
                else
                    cancel = watchdog(leftMs, expire, request.background);
            };
            let cancel = watchdog(limitMs, expire, request.background);
            try {
                const value = await step;
                if (node)
                    node.heard = true;
                return value;
            }
            catch (error) {
                unlisten();
                let failure = silent ? new Error(`no answer for ${Math.round(limitMs)} ms`) : error;
                if (hungUp)
                    failure = new Error("it has stopped answering, while other nodes answer");
                throw aborted ?? errorFromNetwork(address, failure, exchange.mayHaveArrived(error));
            }
            finally {
                cancel();
            }
        };
        async function* chunks(from) {
            const source = from[Symbol.asyncIterator]();
            let ended = false;
            try {
                for (let next; !(next = await guard(source.next())).done;)
                    yield next.value;
                ended = true;
            }
            finally {
                unlisten();
                if (!ended)
                    exchange.abort();
            }
        }
        const sentAt = performance.now();
        const size = bytes && bytes.length >= LARGE_BODY ? bytes.length : 0;
        const response = await guard(exchange.response, headMs + size * this.uploadMsPerByte).catch((error) => {
            if (size && silent)
                this.uploadMsPerByte = Math.min((3 * (performance.now() - sentAt)) / size, 1);
            throw error;
        });
        if (size)
            this.uploadMsPerByte = Math.min(this.uploadMsPerByte, (2 * (performance.now() - sentAt)) / size);
        this.cluster.heard(address, response.header(CLUSTER_HEADER));
        if (!isProbe)
            this.checkCluster(response.header(CLUSTER_HEADER));
        const forEach = response.forEach.bind(response);
        response.body = chunks(response.body);
        response.forEach = (take) => guard(forEach((chunk) => {
            heardAt = performance.now();
            if (node)
                node.heard = true;
            take(chunk);
        })).then(unlisten);
        if ((response.status >= 200 && response.status < 300) || response.status === request.accept)
            return Object.assign(response, { sent: headers });
        throw this.settings.reconsider(errorFromResponse(address, response, await readAll(response.body, MAX_ANSWER)), headers);
    }
    /** If another cluster has answered, finds out in the background whether the client must change to it. */
    checkCluster(stated) {
        this.cluster.choose();
        if (stated && this.cluster.id !== undefined && stated !== this.cluster.id)
            void this.cluster.rollCall(this.addresses, this.closed);
    }
    /** Sends one request to one node, and returns the whole response body. */
    async send(address, request) {
        return readAll((await this.stream(address, request)).body, MAX_ANSWER);
    }
    /** Sends one request to one node, and parses the response as JSON. */
    async jsonAt(address, request) {
        return parseJson(await this.send(address, request));
    }
    /**
     * Calls `attempt` with one node after another, until it succeeds, fails permanently or times out. After an unknown
     * outcome, `attempt` is called again only if `options.repeatable` is true.
     */
    async retry(options, attempt) {
        const deadline = performance.now() + (options.timeoutMs ?? this.timeoutMs);
        let unknown;
        const measuring = this.nodes.measure();
        if (measuring)
            await measuring;
        // A revocation ends a lasting call midway, with the same error as for a call that never began.
        const mayEndMidway = options.lasts && !options.repeatable;
        for (let failures = 1;; failures++) {
            if (mayEndMidway)
                this.settings.rereadKey();
            const { address } = this;
            try {
                return await attempt(address, Math.max(deadline - performance.now(), 1));
            }
            catch (error) {
                if (!(error instanceof WaystationError) || options.signal?.aborted)
                    throw error;
                if (mayEndMidway && error instanceof KeyReplacedError)
                    throw errorOf("UNKNOWN", error.message);
                const ofNode = error.cause !== undefined; // a network error, such as a bad certificate, may affect only this node
                if (ofNode || error.code === "UNAVAILABLE" || error.code === "UNKNOWN")
                    this.failed(address);
                if (!error.retriable && !(ofNode && failures < this.addresses.length))
                    throw error;
                if (error.code === "UNKNOWN")
                    unknown = error;
                const delay = backoffMs(failures, error.retryAfterMs, 1000);
                if ((unknown && !options.repeatable) || failures === options.tries || performance.now() + delay >= deadline)
                    throw unknown ?? error;
                await sleep(delay, options.signal, this.closed);
            }
        }
    }
    /** Calls a JSON route at any node. A GET is repeatable unless the options say otherwise. */
    json(request, options = {}) {
        const { signal = request.signal, repeatable = request.method === "GET" } = options;
        return this.retry({ ...options, signal, repeatable }, (address, leftMs) => {
            // If the request cannot be retried at another node, wait for this node until the call's timeout.
            const silenceMs = request.silenceMs ?? Math.min(leftMs, repeatable ? SILENCE_MS : Infinity);
            return this.jsonAt(address, { ...request, signal, silenceMs });
        });
    }
    /** Returns the extra time to allow for sending to a distant node. It assumes 16 KiB per round trip, which TCP achieves at 1 % loss. */
    transitMs(address, bytes) {
        return (4 + bytes / (16 << 10)) * this.nodes.at(address).roundTripMs;
    }
    /** Returns the timeout for a worker's request. It grows with the size of the body, because the link may be slow. */
    answerLimitMs(address, bytes) {
        return (this.addresses.length > 1 ? 2000 : 10_000) + bytes / 100 + this.transitMs(address, 0);
    }
    close() {
        this.closing.abort(closedError());
        this.transport.close();
    }
}
/** Builds a path in which each value is escaped as one segment or parameter. */
export function route(parts, ...values) {
    return String.raw(parts, ...values.map((value) => encodeURIComponent(value).replace(/^\.\.?$/, (dots) => "%2E".repeat(dots.length))));
}
export function parseJson(body) {
    try {
        return body.length === 0 ? {} : JSON.parse(typeof body === "string" ? body : decodeText(body));
    }
    catch {
        throw malformed("it is not JSON: check that the address is a node's HTTP port");
    }
}
