"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Tokens = void 0;
exports.checkSuccessor = checkSuccessor;
// Gets tokens from the application's function.
const errors_js_1 = require("../errors.js");
const timing_js_1 = require("../timing.js");
/** How long a result of the function is used. */
const INTERVAL_MS = 1000;
/** While the function fails, the interval doubles up to this limit. */
const MAX_PAUSE_MS = 30_000;
/** How long requests wait for a new token if there is an older one. That one may still be valid while its issuer is down. */
const PATIENCE_MS = 1000;
const TIMEOUT_MS = 30_000;
/** Returns the text that replaces a token. It refuses what is neither a token nor a key, such as a script's error. */
function checkSuccessor(old, next) {
    if (old.startsWith("e") && !/^(wsk_.+|e[^.]*\.[^.]*\.[^.]*)$/.test(next))
        throw new Error("this is not a token, which has three parts with dots between them");
    return next;
}
class Tokens {
    source;
    check;
    current = "";
    nextAt = -Infinity;
    pauseMs = INTERVAL_MS;
    running = false;
    /** Resolves when requests should no longer wait for the last call of the function. */
    waited = Promise.resolve();
    failure;
    constructor(source, check) {
        this.source = source;
        this.check = check;
    }
    /** Renews `current` if that is due. It throws only if there has never been a token. */
    async refresh() {
        if (!this.running && performance.now() >= this.nextAt) {
            this.running = true;
            const renewed = this.renew();
            this.waited = this.current === "" ? renewed : within(PATIENCE_MS, renewed).catch(() => undefined);
        }
        await this.waited;
        if (this.current === "")
            throw (0, errors_js_1.errorOf)("UNAVAILABLE", `get a token: ${this.failure ?? "the function returned an empty one"}`);
    }
    async renew() {
        try {
            const token = this.check(await within(TIMEOUT_MS, Promise.resolve().then(this.source)));
            this.current = checkSuccessor(this.current, token) || this.current;
            this.failure = undefined;
        }
        catch (error) {
            if (this.failure === undefined && this.current !== "")
                console.warn(`waystation: the token cannot be renewed, so the previous one stays in use: ${(0, errors_js_1.messageOf)(error)}`);
            this.failure = (0, errors_js_1.messageOf)(error);
        }
        this.pauseMs = this.failure === undefined ? INTERVAL_MS : Math.min(2 * this.pauseMs, MAX_PAUSE_MS);
        this.nextAt = performance.now() + this.pauseMs;
        this.running = false;
    }
}
exports.Tokens = Tokens;
function within(ms, promise) {
    return new Promise((resolve, reject) => {
        const cancel = (0, timing_js_1.watchdog)(ms, () => reject(new Error(`the function has not answered for ${ms / 1000} s`)));
        void promise.then(resolve, reject).finally(cancel);
    });
}
