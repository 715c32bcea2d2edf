/** The program of a pool's thread or process. It loads the handler's module, and then runs one call at a time. */
import { parentPort, Worker } from "node:worker_threads";
import { isOpenTelemetry } from "../../tracing/api.js";
import { contextOf, parseTraceparent } from "../../tracing/traceparent.js";
import { splitJson } from "../../wire/json.js";
import { isolate } from "../context.js";
import { lateWarning } from "../late.js";
import { EXTEND_LEASE } from "../packet.js";
import { encodeResult, refuseGenerator } from "../settlement.js";
import { encodeCheckpoint, parseState, readState, State, writeState } from "../state.js";
import { descendants, killAll } from "./descendants.js";
import { importModule, ownUrl } from "./native.js";
import { packError, unpackError } from "./protocol.js";
import { inheritTsx } from "./tsx.js";
let controllers = [];
/** The checkpoints that wait for the worker's answer, by id. */
const saving = new Map();
let lastId = 0;
function report(message) {
    if (parentPort === null)
        process.send?.(message);
    else
        parentPort.postMessage(message);
}
async function load(url, name) {
    const module = (await importModule(url));
    // The exports of a CommonJS module are the properties of its default export.
    const exported = (key) => [module[key], module.default?.[key]];
    const handler = exported(name).find((f) => typeof f === "function");
    if (handler === undefined)
        throw new Error(`it exports no function as "${name}"`);
    // The handler's module must export the OpenTelemetry API, because the worker cannot pass its own copy of the API to
    // another thread or process.
    const api = exported("tracing").find(isOpenTelemetry);
    return (input, span) => (api && span ? api.context.with(contextOf(api, parseTraceparent(span)), () => handler(input)) : handler(input));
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
        const text = finished[index] && !controller.signal.aborted ? lateWarning(data, method) : undefined;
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
        [EXTEND_LEASE](ms) {
            send({ type: "extend", index, ms });
        },
        next(body, given) {
            if (isLate("next"))
                return;
            const [content, options] = splitJson(body, given); // before the message is cloned, which would lose a method toJSON
            send({ type: "next", index, content, options });
        },
        cancelTimer(timer) {
            if (!isLate("cancelTimer"))
                send({ type: "cancel", index, timer });
        },
        stateful: state !== undefined,
        get state() {
            return readState(state);
        },
        stateJson: (fallback) => parseState(state?.current, fallback),
        setState(value) {
            if (!isLate("setState"))
                send({ type: "state", index, state: writeState(state, value) });
        },
        get checkpoint() {
            return sent.checkpoint;
        },
        async saveCheckpoint(value) {
            const bytes = encodeCheckpoint(value);
            if (controllers[index] !== controller)
                throw new Error("save a checkpoint: the handler has returned: await saveCheckpoint");
            const id = ++lastId;
            send({ type: "checkpoint", index, id, data: bytes });
            const error = await new Promise((resolve) => saving.set(id, resolve));
            saving.delete(id);
            if (error !== undefined)
                throw unpackError(error);
            sent.checkpoint = bytes;
        },
        done(result) {
            send({ type: "done", index, result: encodeResult(result) });
            finished[index] = true;
        },
    };
}
function packValue(value) {
    try {
        return value instanceof Error ? { error: packError(value) } : { result: encodeResult(value) };
    }
    catch (error) {
        return { error: packError(error), ofResult: true };
    }
}
async function call(handler, sent, batch, span) {
    controllers = [];
    const states = new Map();
    for (const { data, state } of sent)
        if (state !== undefined)
            states.set(data.repo, new State(state));
    const finished = sent.map(() => false);
    const packets = sent.map((one, index) => remotePacket(one, states.get(one.data.repo), index, finished));
    try {
        const value = await handler(batch ? packets : (packets[0] ?? []), span);
        refuseGenerator(value);
        if (!(value instanceof Error))
            finished.fill(true);
        report({ type: "returned", value: batch && Array.isArray(value) ? value.map(packValue) : packValue(value) });
    }
    catch (error) {
        report({ type: "threw", error: packError(error) });
    }
    controllers = [];
}
async function main([url = "", name = ""]) {
    if (parentPort === null) {
        // Ignore signals that a terminal or supervisor sends to the whole process group, because the worker decides when a handler ends.
        for (const signal of ["SIGINT", "SIGTERM"])
            process.on(signal, () => undefined);
        process.on("disconnect", () => {
            killAll(descendants(process.pid));
            process.exit();
        });
        new Worker(new URL("orphan-watch.js", ownUrl), { workerData: process.ppid, execArgv: [], env: {} }).unref();
    }
    else {
        await inheritTsx();
    }
    const handler = await load(url, name);
    (parentPort ?? process).on("message", isolate((command) => {
        if (command.type === "call")
            void call(handler, command.packets, command.batch, command.span);
        else if (command.type === "saved")
            saving.get(command.id)?.(command.error);
        else
            controllers[command.index]?.abort(unpackError(command.reason));
    }));
    report({ type: "returned", value: { result: undefined } });
}
main(process.argv.slice(2)).catch((error) => {
    report({ type: "threw", error: packError(error) });
});
