"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
/** The program of a pool's thread or process. It loads the handler's module, and then runs one call at a time. */
const node_worker_threads_1 = require("node:worker_threads");
const api_js_1 = require("../../tracing/api.js");
const traceparent_js_1 = require("../../tracing/traceparent.js");
const json_js_1 = require("../../wire/json.js");
const context_js_1 = require("../context.js");
const late_js_1 = require("../late.js");
const packet_js_1 = require("../packet.js");
const settlement_js_1 = require("../settlement.js");
const state_js_1 = require("../state.js");
const descendants_js_1 = require("./descendants.js");
const native_js_1 = require("./native.js");
const protocol_js_1 = require("./protocol.js");
const tsx_js_1 = require("./tsx.js");
let controllers = [];
/** The checkpoints that wait for the worker's answer, by id. */
const saving = new Map();
let lastId = 0;
function report(message) {
    if (node_worker_threads_1.parentPort === null)
        process.send?.(message);
    else
        node_worker_threads_1.parentPort.postMessage(message);
}
async function load(url, name) {
    const module = (await (0, native_js_1.importModule)(url));
    // The exports of a CommonJS module are the properties of its default export.
    const exported = (key) => [module[key], module.default?.[key]];
    const handler = exported(name).find((f) => typeof f === "function");
    if (handler === undefined)
        throw new Error(`it exports no function as "${name}"`);
    // The handler's module must export the OpenTelemetry API, because the worker cannot pass its own copy of the API to
    // another thread or process.
    const api = exported("tracing").find(api_js_1.isOpenTelemetry);
    return (input, span) => (api && span ? api.context.with((0, traceparent_js_1.contextOf)(api, (0, traceparent_js_1.parseTraceparent)(span)), () => handler(input)) : handler(input));
}
/** `finished` tells whether the handler has finished the call's packet at an index. */
function remotePacket(sent, state, index, finished) {
    const { data } = sent;
    const controller = (controllers[index] = new AbortController());
    const send = (message) => {
        if (controllers[index] === controller)
            report(message); // messages from a call that has ended are dropped
    };
    const isLate = (method) => {
        if (controllers[index] === controller)
            return false;
        const text = finished[index] && !controller.signal.aborted ? (0, late_js_1.lateWarning)(data, method) : undefined;
        if (text !== undefined)
            report({ type: "warning", text });
        return true;
    };
    return {
        ...data,
        get text() {
            return new TextDecoder().decode(data.content);
        },
        json: () => JSON.parse(new TextDecoder().decode(data.content)),
        get signal() {
            return controller.signal;
        },
        output: {
            write(bytes) {
                send({ type: "output", index, data: bytes });
            },
        },
        setCost(cost) {
            send({ type: "cost", index, cost });
        },
        [packet_js_1.EXTEND_LEASE](ms) {
            send({ type: "extend", index, ms });
        },
        next(body, given) {
            if (isLate("next"))
                return;
            const [content, options] = (0, json_js_1.splitJson)(body, given); // before the message is cloned, which would lose a method toJSON
            send({ type: "next", index, content, options });
        },
        cancelTimer(timer) {
            if (!isLate("cancelTimer"))
                send({ type: "cancel", index, timer });
        },
        stateful: state !== undefined,
        get state() {
            return (0, state_js_1.readState)(state);
        },
        stateJson: (fallback) => (0, state_js_1.parseState)(state?.current, fallback),
        setState(value) {
            if (!isLate("setState"))
                send({ type: "state", index, state: (0, state_js_1.writeState)(state, value) });
        },
        get checkpoint() {
            return sent.checkpoint;
        },
        async saveCheckpoint(value) {
            const bytes = (0, state_js_1.encodeCheckpoint)(value);
            if (controllers[index] !== controller)
                throw new Error("save a checkpoint: the handler has returned: await saveCheckpoint");
            const id = ++lastId;
            send({ type: "checkpoint", index, id, data: bytes });
            const error = await new Promise((resolve) => saving.set(id, resolve));
            saving.delete(id);
            if (error !== undefined)
                throw (0, protocol_js_1.unpackError)(error);
            sent.checkpoint = bytes;
        },
        done(result) {
            send({ type: "done", index, result: (0, settlement_js_1.encodeResult)(result) });
            finished[index] = true;
        },
    };
}
function packValue(value) {
    try {
        return value instanceof Error ? { error: (0, protocol_js_1.packError)(value) } : { result: (0, settlement_js_1.encodeResult)(value) };
    }
    catch (error) {
        return { error: (0, protocol_js_1.packError)(error), ofResult: true };
    }
}
async function call(handler, sent, batch, span) {
    controllers = [];
    const states = new Map();
    for (const { data, state } of sent)
        if (state !== undefined)
            states.set(data.repo, new state_js_1.State(state));
    const finished = sent.map(() => false);
    const packets = sent.map((one, index) => remotePacket(one, states.get(one.data.repo), index, finished));
    try {
        const value = await handler(batch ? packets : (packets[0] ?? []), span);
        (0, settlement_js_1.refuseGenerator)(value);
        if (!(value instanceof Error))
            finished.fill(true);
        report({ type: "returned", value: batch && Array.isArray(value) ? value.map(packValue) : packValue(value) });
    }
    catch (error) {
        report({ type: "threw", error: (0, protocol_js_1.packError)(error) });
    }
    controllers = [];
}
async function main([url = "", name = ""]) {
    if (node_worker_threads_1.parentPort === null) {
        // Ignore signals that a terminal or supervisor sends to the whole process group, because the worker decides when a handler ends.
        for (const signal of ["SIGINT", "SIGTERM"])
            process.on(signal, () => undefined);
        process.on("disconnect", () => {
            (0, descendants_js_1.killAll)((0, descendants_js_1.descendants)(process.pid));
            process.exit();
        });
        new node_worker_threads_1.Worker(new URL("orphan-watch.js", native_js_1.ownUrl), { workerData: process.ppid, execArgv: [], env: {} }).unref();
    }
    else {
        await (0, tsx_js_1.inheritTsx)();
    }
    const handler = await load(url, name);
    (node_worker_threads_1.parentPort ?? process).on("message", (0, context_js_1.isolate)((command) => {
        if (command.type === "call")
            void call(handler, command.packets, command.batch, command.span);
        else if (command.type === "saved")
            saving.get(command.id)?.(command.error);
        else
            controllers[command.index]?.abort((0, protocol_js_1.unpackError)(command.reason));
    }));
    report({ type: "returned", value: { result: undefined } });
}
main(process.argv.slice(2)).catch((error) => {
    report({ type: "threw", error: (0, protocol_js_1.packError)(error) });
});
