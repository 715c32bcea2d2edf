import type { HttpRequest, SharedProgress } from "./platform.js";
type PulseRequest = HttpRequest & {
    progress: SharedProgress | undefined;
};
/** Starts the pulse thread if it is not running yet. The thread does not keep the process alive. */
export declare function startPulseThread(): Promise<void>;
/** Repeats the request in the pulse thread until `signal` aborts. Resolves after the first request. The certificates are PEM texts. */
export declare function repeatInThread(request: PulseRequest, certificates: object, intervalMs: number, signal: AbortSignal): Promise<void>;
export {};
