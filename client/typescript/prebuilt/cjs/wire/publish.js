"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.MAX_OVERHEAD = void 0;
exports.writeFrame = writeFrame;
exports.readAnswer = readAnswer;
const reader_js_1 = require("./reader.js");
const refusal_js_1 = require("./refusal.js");
const writer_js_1 = require("./writer.js");
/** The most bytes that sending adds to an encoded packet: the field header, and the producer's name, epoch and number. */
exports.MAX_OVERHEAD = 160;
/** Encodes a frame. `producer` is the producer's name, encoded as the first field of a Position message. */
function writeFrame(writer, packets, producer) {
    writer.reserve(packets.reduce((size, packet) => size + packet.bytes.length + producer.length + 26, 16));
    for (const { bytes, epoch, position } of packets) {
        if (position === 0) {
            writer.header(1, bytes.length).raw(bytes);
            continue;
        }
        const size = producer.length + 2 + (0, writer_js_1.varintSize)(epoch) + (0, writer_js_1.varintSize)(position);
        writer.header(1, bytes.length + 1 + (0, writer_js_1.varintSize)(size) + size).raw(bytes);
        writer.header(5, size).raw(producer).uint(2, epoch).uint(3, position);
    }
    return writer.finish();
}
/** Decodes the node's answer to a frame. `packets` are the packets that the frame contained. */
function readAnswer(body, packets) {
    const results = [];
    let routes;
    const reader = new reader_js_1.Reader(body);
    for (let field; (field = reader.next());) {
        if (field === 1)
            results.push(readResult(reader.message(), packets[results.length]?.repo ?? ""));
        else if (field === 2)
            routes = readRoutes(reader.message());
        else
            reader.skip();
    }
    if (results.length !== packets.length)
        throw (0, reader_js_1.malformed)(`it has ${results.length} results for ${packets.length} packets`);
    return { results, routes };
}
function readResult(reader, repo) {
    for (let field; (field = reader.next());) {
        if (field === 2)
            return readReceipt(reader.message(), repo);
        if (field === 3)
            return (0, refusal_js_1.readRefusal)(reader.message());
        reader.skip();
    }
    throw (0, reader_js_1.malformed)("a result has neither a receipt nor an error");
}
function readReceipt(reader, repo) {
    const receipt = { repo, id: "", sequence: 0, duplicate: false, contentDiffers: false };
    for (let field; (field = reader.next());) {
        switch (field) {
            case 1:
                receipt.repo = reader.string(repo);
                break;
            case 2:
                receipt.id = reader.string();
                break;
            case 3:
                receipt.sequence = reader.uint();
                break;
            case 4:
                receipt.duplicate = reader.bool();
                break;
            case 5:
                receipt.contentDiffers = reader.bool();
                break;
            case 6:
                receipt.deadGroup = reader.string();
                break;
            case 7:
                receipt.deadSequence = reader.uint();
                break;
            case 8:
                receipt.withdrawn = reader.string();
                break;
            default: reader.skip();
        }
    }
    return receipt;
}
function readRoutes(reader) {
    const routes = { clusterId: "", nodeId: "", hashSeed: 0n, nodes: [], partitions: [] };
    for (let field; (field = reader.next());) {
        if (field === 1)
            routes.clusterId = reader.string();
        else if (field === 2)
            routes.nodeId = reader.string();
        else if (field === 3)
            routes.hashSeed = reader.fixed64();
        else if (field === 4)
            routes.nodes.push(readNode(reader.message()));
        else if (field === 5)
            routes.partitions.push(readPartition(reader.message()));
        else
            reader.skip();
    }
    return routes;
}
function readNode(reader) {
    const node = { id: "", http: "" };
    for (let field; (field = reader.next());) {
        if (field === 1)
            node.id = reader.string();
        else if (field === 3)
            node.http = reader.string();
        else
            reader.skip();
    }
    return node;
}
function readPartition(reader) {
    const partition = { leader: 0, term: 0 };
    for (let field; (field = reader.next());) {
        if (field === 1)
            partition.leader = reader.uint();
        else if (field === 2)
            partition.term = reader.uint();
        else
            reader.skip();
    }
    return partition;
}
