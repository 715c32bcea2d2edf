import type { HttpRequest } from "./platform.js";
/** Starts the pulse thread if it is not running yet. The thread does not keep the process alive. */
export declare function startPulseThread(): Promise<void>;
/** See `Pulses.repeat`. The certificates are PEM texts. */
export declare function repeatInThread(request: HttpRequest, certificates: object, intervalMs: number, signal: AbortSignal): Promise<void>;
