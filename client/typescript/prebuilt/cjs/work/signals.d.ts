/**
 * Calls `drain` at the first SIGTERM or SIGINT, and calls `hurry` at a later signal. Returns the function that
 * unsubscribes. It does nothing in a runtime without signals.
 */
export declare function onStopSignal(drain: () => void, hurry: () => void, flush: () => Promise<void>): () => void;
