"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.DEFAULT_BATCH = exports.MAX_LEASE_MS = void 0;
exports.configure = configure;
const check_js_1 = require("../check.js");
const errors_js_1 = require("../errors.js");
const bytes_js_1 = require("../wire/bytes.js");
const outcomes_js_1 = require("./outcomes.js");
exports.MAX_LEASE_MS = 43_200_000;
exports.DEFAULT_BATCH = 32;
const MAX_UINT32 = 2 ** 32 - 1;
const MAX_PACKETS = 1 << 20;
const whole = (least, most = MAX_UINT32) => (field, value) => (0, check_js_1.checkInteger)(field, value, least, most);
const text = (maxBytes) => (field, value) => (0, check_js_1.checkText)(field, value, maxBytes);
const typed = (...types) => (field, value) => {
    if (!types.includes((0, check_js_1.typeName)(value)))
        throw (0, errors_js_1.invalid)(field, `must be of the type ${types.join(" or ")}, not ${(0, check_js_1.typeName)(value)}`);
};
const patterns = (field, value) => {
    if (!Array.isArray(value) || value.some((item) => typeof item !== "string"))
        throw (0, errors_js_1.invalid)(field, 'must be an array of patterns, as in ["emails"]');
};
const CHECKS = {
    repos: patterns,
    kinds: patterns,
    concurrency: whole(1, MAX_PACKETS),
    signal(field, value) {
        if (typeof value?.aborted !== "boolean")
            throw (0, errors_js_1.invalid)(field, "must be an AbortSignal, such as controller.signal");
    },
    handleSignals: typed("boolean"),
    drainTimeoutMs: whole(0),
    exitWhenEmptyMs: whole(0),
    timeLimitMs: whole(1),
    leaseMs: whole(1000, exports.MAX_LEASE_MS),
    credit: whole(1, MAX_PACKETS),
    maxBatch: whole(1, MAX_PACKETS),
    existingGroup: typed("boolean"),
    verifyChecksums: typed("boolean"),
    warmUp: typed("function"),
    slowStart: typed("boolean"),
    breaker: typed("object", "boolean"),
    name: text(128),
    version: text(128),
    metadata(field, pairs) {
        typed("object")(field, pairs);
        for (const [key, value] of Object.entries(pairs))
            (0, check_js_1.checkText)(`${field}.${key}`, value, Infinity);
    },
    weight: whole(1),
    variant: text(64),
    onSettled: typed("function"),
    onWarning: typed("function"),
};
const OPTION_NAMES = new Set(Object.keys(CHECKS));
const BREAKER_CHECKS = {
    failures: whole(1),
    restMs: whole(1),
    trials: whole(1),
    isFailure: typed("function"),
    onChange: typed("function"),
};
function configure(group, options, batches, processName) {
    check(group, options);
    const concurrency = options.concurrency ?? 1;
    const callSize = batches ? (options.maxBatch ?? exports.DEFAULT_BATCH) : 1;
    const credit = options.credit ?? Math.min(concurrency * (batches ? 2 * callSize : 4), MAX_PACKETS);
    const share = Math.min(Math.max(Math.floor(credit / concurrency), 1), exports.DEFAULT_BATCH);
    const largeLeases = !batches && options.maxBatch === undefined;
    const limitsByCredit = options.credit !== undefined || Boolean(options.slowStart) || Boolean(options.breaker);
    // Shorten the name so that the worker id fits into 128 bytes. 24 UTF-16 units take at most 72 bytes.
    const label = options.name ? `${options.name.slice(0, 24)}-` : "";
    const onWarning = guarded(options.onWarning ?? consoleWarning(group), consoleWarning(group), undefined);
    return {
        ...options,
        onWarning,
        ...(options.onSettled && { onSettled: guarded(options.onSettled, onWarning, undefined) }),
        breaker: options.breaker ? configureBreaker(options.breaker === true ? {} : options.breaker, onWarning) : undefined,
        group,
        worker: !label && processName ? `${processName}-${(0, bytes_js_1.randomName)().slice(0, 12)}` : label + (0, bytes_js_1.randomName)(),
        concurrency,
        credit,
        callSize,
        maxBatch: batches ? callSize : (options.maxBatch ?? share),
        drainTimeoutMs: options.drainTimeoutMs ?? 25_000,
        timeLimitMs: options.timeLimitMs ?? 3_600_000,
        largeLeases,
        extraPackets: largeLeases && !limitsByCredit,
        creditGrows: !limitsByCredit,
    };
}
function configureBreaker(options, warn) {
    const warnOfChange = (state) => {
        warn(`the circuit breaker is ${state}`, undefined);
    };
    return {
        failures: options.failures ?? 5,
        restMs: options.restMs ?? 60_000,
        trials: options.trials ?? 1,
        isFailure: guarded(options.isFailure ?? ((error) => !(0, outcomes_js_1.isDead)(error)), warn, true),
        onChange: guarded(options.onChange ?? warnOfChange, warn, undefined),
    };
}
function consoleWarning(group) {
    return (message, error) => {
        const detail = error instanceof errors_js_1.WaystationError ? error.message : (0, outcomes_js_1.describe)(error);
        console.warn(`waystation: group ${group}: ${message}${error === undefined ? "" : `: ${detail}`}`);
    };
}
/** Wraps a user's callback so that an exception becomes a warning, and does not interrupt the worker. */
function guarded(callback, warn, otherwise) {
    return (...args) => {
        try {
            return callback(...args);
        }
        catch (error) {
            warn("a callback in the options has failed", error);
            return otherwise;
        }
    };
}
function check(group, options) {
    if ((0, check_js_1.checkText)("group", group, Infinity) === "")
        throw (0, errors_js_1.invalid)("group", "is empty");
    (0, check_js_1.checkOptions)(options, OPTION_NAMES);
    checkAll(options, CHECKS, "");
    if (typeof options.breaker !== "object")
        return;
    (0, check_js_1.checkOptions)(options.breaker, new Set(Object.keys(BREAKER_CHECKS)));
    checkAll(options.breaker, BREAKER_CHECKS, "breaker.");
}
function checkAll(options, checks, prefix) {
    for (const [name, value] of Object.entries(options))
        if (value !== undefined)
            checks[name]?.(prefix + name, value);
}
