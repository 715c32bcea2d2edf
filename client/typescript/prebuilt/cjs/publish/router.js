"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Router = exports.ASK_FOR_ROUTES = void 0;
const timing_js_1 = require("../timing.js");
const bytes_js_1 = require("../wire/bytes.js");
const publish_js_1 = require("../wire/publish.js");
const xxhash_js_1 = require("./xxhash.js");
exports.ASK_FOR_ROUTES = { "waystation-routes": "true" };
const PROBE = { method: "POST", path: "/v1/packets", body: new Uint8Array(), headers: exports.ASK_FOR_ROUTES, silenceMs: 2000, background: true };
const REFRESH_MS = 1000;
const PROBE_INTERVAL_MS = 250;
class Router {
    connection;
    /** A counter that changes whenever the address for a repository may have changed. */
    version = 0;
    targets = new Map();
    addressOfNode = new Map();
    advertised = [];
    clusterId = "";
    seed = 0n;
    /** The hash seed and the number of partitions, as text. Cached partitions are invalid once it changes. */
    layout = "";
    leaders = [];
    refreshAt = 0;
    constructor(connection) {
        this.connection = connection;
    }
    /** Whether the next request should ask which nodes lead the partitions. */
    get stale() {
        return performance.now() >= this.refreshAt;
    }
    addressFor(lane) {
        if (this.addressOfNode.size > 1 && lane.repo !== "") {
            if (lane.layout !== this.layout) {
                lane.layout = this.layout;
                lane.partition = Number(((0, xxhash_js_1.xxhash64)((0, bytes_js_1.toBytes)(lane.repo), this.seed) * BigInt(this.leaders.length)) >> 64n);
            }
            const leader = this.addressOfNode.get(this.leaders[lane.partition]?.nodeId ?? "");
            if (leader !== undefined)
                return leader;
        }
        const { address, nodes } = this.connection;
        return this.targets.get(address)?.nodeId || nodes.at(address).inOrder ? address : (this.addressOfNode.values().next().value ?? address);
    }
    /** Records the partitions' leaders, as reported by the node at `address`. */
    learn(address, routes) {
        // Trust a new cluster id only from a configured address. Behind a NAT, a discovered address may lead to another cluster.
        const given = this.connection.settings.addresses.includes(address);
        if (routes.clusterId !== this.clusterId && !given) {
            this.failed(address);
            return;
        }
        this.refreshAt = performance.now() + REFRESH_MS;
        this.mergeLeaders(routes);
        this.identify(address, routes.nodeId);
        this.connection.add(address);
        this.advertised = routes.nodes.flatMap((node) => (this.addressOfNode.has(node.id) ? [] : (this.connection.advertised(node.http, address) ?? [])));
        if (routes.nodes.length > this.addressOfNode.size)
            this.probe((target) => target.nodeId === "");
    }
    /** Marks an address as unreachable. The address is not used until it answers a probe, unless no other node is known. */
    failed(address) {
        const target = this.target(address);
        this.identify(address, "");
        target.probeAt = performance.now() + (0, timing_js_1.backoffMs)(5 + ++target.failures, 0, 30_000);
        this.doubt(address);
        this.version++;
    }
    /** Records that a node could not reach a packet's leader. The node may be cut off from the cluster, so its routes may be outdated. */
    doubt(address) {
        this.refreshAt = 0;
        this.connection.failed(address);
        this.probe((target) => target !== this.targets.get(address));
    }
    /** For each partition, keeps the leader that has the higher term, because a node may report outdated leaders. */
    mergeLeaders(routes) {
        const layout = `${routes.clusterId} ${routes.hashSeed} ${routes.partitions.length}`;
        if (layout !== this.layout) {
            [this.layout, this.clusterId, this.seed] = [layout, routes.clusterId, routes.hashSeed];
            this.leaders = routes.partitions.map(() => ({ nodeId: "", term: -1 }));
        }
        routes.partitions.forEach(({ leader, term }, partition) => {
            const nodeId = routes.nodes[leader - 1]?.id;
            if (nodeId === undefined || term <= this.leaders[partition].term)
                return;
            this.leaders[partition] = { nodeId, term };
            this.version++;
        });
    }
    identify(address, nodeId) {
        const target = this.target(address);
        if (target.nodeId === nodeId)
            return;
        target.nodeId = nodeId;
        if (nodeId)
            target.failures = 0;
        this.addressOfNode.clear();
        for (const [known, { nodeId: id }] of this.targets)
            if (id)
                this.addressOfNode.set(id, known);
        this.version++;
    }
    /** Asks the selected addresses for their node ids and the partitions' leaders, by sending each a request without packets. */
    probe(select) {
        for (const address of new Set([...this.connection.addresses, ...this.advertised])) {
            const target = this.target(address);
            const isBack = target.nodeId === "" && target.probeAt < Infinity && this.connection.nodes.at(address).inOrder;
            if (isBack)
                target.probeAt = Math.min(target.probeAt, performance.now() + REFRESH_MS);
            if (!select(target) || performance.now() < target.probeAt)
                continue;
            target.probeAt = Infinity;
            this.connection
                .send(address, PROBE)
                .then((body) => {
                const { routes } = (0, publish_js_1.readAnswer)(body, []);
                target.probeAt = performance.now() + PROBE_INTERVAL_MS;
                if (routes)
                    this.learn(address, routes);
            })
                .catch(() => {
                this.identify(address, "");
                target.probeAt = performance.now() + (0, timing_js_1.backoffMs)(5 + ++target.failures, 0, 30_000);
            });
        }
    }
    target(address) {
        let target = this.targets.get(address);
        if (!target)
            this.targets.set(address, (target = { nodeId: "", failures: 0, probeAt: 0 }));
        return target;
    }
}
exports.Router = Router;
