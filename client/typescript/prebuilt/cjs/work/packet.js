"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.TRACE = exports.RESTART_LIMIT = exports.OPEN = void 0;
// The hooks for "waystation/pool". They are global symbols, because a bundled program and the pool may load separate copies of this package.
/** A handler's method that the worker calls before its warm-up. */
exports.OPEN = Symbol.for("waystation.handler.open");
/** The key of a packet's method that restarts the time limit after a given delay. */
exports.RESTART_LIMIT = Symbol.for("waystation.packet.restartLimit");
/** A packet's property, which a client with tracing sets before each handler call. */
exports.TRACE = Symbol.for("waystation.packet.trace");
