"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.TRACE = exports.RESTART_LIMIT = exports.OPEN = void 0;
// The hooks for "waystation/pool". They are global symbols, because a bundled program and the pool may load separate copies of this package.
/** The key of an optional method of a handler. The worker calls that method before the warm-up. */
exports.OPEN = Symbol.for("waystation.handler.open");
/** The key of an optional method of a packet. That method restarts the time limit after a given delay. */
exports.RESTART_LIMIT = Symbol.for("waystation.packet.restartLimit");
/** The key of a packet's tracing data. If tracing is on, the client sets that data before each handler call. */
exports.TRACE = Symbol.for("waystation.packet.trace");
