"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isolate = isolate;
const node_async_hooks_1 = require("node:async_hooks");
/** Wraps a handler. At the start of each call, every AsyncLocalStorage has the value that it had when `isolate` was called. */
function isolate(handler) {
    const origin = new node_async_hooks_1.AsyncResource("waystation.work");
    // Each call needs its own AsyncResource, because before Node.js 24, `enterWith` modifies the current resource.
    return (input) => origin.runInAsyncScope(() => new node_async_hooks_1.AsyncResource("waystation.call").runInAsyncScope(handler, undefined, input));
}
