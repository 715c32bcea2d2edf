/** Wraps a handler. At the start of each call, every AsyncLocalStorage has the value that it had when `isolate` was called. */
export declare function isolate<Input>(handler: (input: Input) => unknown): (input: Input) => unknown;
