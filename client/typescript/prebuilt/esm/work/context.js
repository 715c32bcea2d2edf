import { AsyncResource } from "node:async_hooks";
/** Returns a function whose calls each begin with the present values of all AsyncLocalStorages. */
export function isolate(handler) {
    const origin = new AsyncResource("waystation.work");
    // Each call needs its own AsyncResource, because before Node.js 24, `enterWith` modifies the current resource.
    return (input) => origin.runInAsyncScope(() => new AsyncResource("waystation.call").runInAsyncScope(handler, undefined, input));
}
