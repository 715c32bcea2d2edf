import { AsyncResource } from "node:async_hooks";
/** Wraps a handler. At the start of each call, every AsyncLocalStorage has the value that it had when `isolate` was called. */
export function isolate(handler) {
    const origin = new AsyncResource("waystation.work");
    // Each call needs its own AsyncResource, because before Node.js 24, `enterWith` modifies the current resource.
    return (input) => origin.runInAsyncScope(() => new AsyncResource("waystation.call").runInAsyncScope(handler, undefined, input));
}
