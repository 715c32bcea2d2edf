"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.onStopSignal = onStopSignal;
const SIGNALS = ["SIGTERM", "SIGINT"];
/** Signals within this time count as one, because a terminal and a wrapper such as npm may both deliver the same Ctrl-C. */
const SAME_SIGNAL_MS = 500;
const CLEANUP_MS = 5000;
const host = globalThis.process;
/** All workers share one signal listener, because Node.js warns if there are more than ten listeners. */
const subscribers = new Set();
/** The signal that would have ended the process if no worker had listened. */
let withheld;
function notify(signal) {
    if (host?.listenerCount?.(signal) === 1)
        withheld = signal;
    for (const subscriber of subscribers)
        subscriber();
}
/**
 * Calls `drain` at the first SIGTERM or SIGINT, and calls `hurry` at a later signal. Returns the function that
 * unsubscribes. It does nothing in a runtime without signals.
 */
function onStopSignal(drain, hurry, flush) {
    let firstAt;
    const subscriber = () => {
        firstAt ??= performance.now();
        if (performance.now() - firstAt < SAME_SIGNAL_MS)
            drain();
        else
            hurry();
    };
    // Run before the program's listeners. `notify` counts them, and would otherwise miss a `once` listener, which is removed when it runs.
    if (subscribers.size === 0)
        for (const name of SIGNALS)
            host?.prependListener?.(name, notify);
    subscribers.add(subscriber);
    return () => {
        subscribers.delete(subscriber);
        if (subscribers.size > 0)
            return;
        for (const name of SIGNALS)
            host?.off?.(name, notify);
        if (withheld !== undefined)
            repeatForServer(withheld, flush);
        withheld = undefined;
    };
}
/** Raises the stop signal again if the program listens on a port, because a server would otherwise outlive its stopped worker. */
function repeatForServer(signal, flush) {
    const repeat = () => {
        if (host?.getActiveResourcesInfo?.().includes("TCPServerWrap"))
            host.kill?.(host.pid, signal);
    };
    const timer = setTimeout(() => void flush().then(repeat, repeat), CLEANUP_MS);
    timer.unref?.();
}
