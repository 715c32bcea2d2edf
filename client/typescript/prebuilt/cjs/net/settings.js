"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Settings = void 0;
exports.isLoopback = isLoopback;
// The settings for addresses, key, TLS and namespace. The client reads the same environment variables as the command line.
const check_js_1 = require("../check.js");
const errors_js_1 = require("../errors.js");
const tokens_js_1 = require("./tokens.js");
const TLS_OPTIONS = new Set(["ca", "caFile", "cert", "certFile", "key", "keyFile"]);
const KEY_FILE_TTL_MS = 1000;
const MAX_TOKEN_BYTES = 16 << 10;
class Settings {
    platform;
    /** The configured addresses, in the form `http://127.0.0.1:7401`. */
    addresses;
    namespace;
    certificates;
    /** If set, it must be refreshed before `headers` is called for a new request. */
    tokens;
    /** Whether to use TLS. If undefined, this is decided separately for each address. */
    tls;
    keyFile;
    /** False for a pipe, which can be read only once. */
    rereadsKey;
    key;
    keyReadAt = performance.now();
    keyFileFails = false;
    constructor(address, options, platform) {
        this.platform = platform;
        const env = (name) => platform.env[`WAYSTATION_${name}`] || undefined;
        if (options.key && options.keyFile)
            throw (0, errors_js_1.invalid)("keyFile", "is set together with key: remove one of them");
        const { token, key = token && "" } = options;
        if (token !== undefined && typeof token !== "function")
            throw (0, errors_js_1.invalid)("token", "must be a function: pass a fixed token as key");
        if (token && (key || options.keyFile))
            throw (0, errors_js_1.invalid)("token", "is set together with a key: remove one of them");
        this.tokens = token && new tokens_js_1.Tokens(token, (text) => checkKey("token", text));
        this.keyFile = options.keyFile ?? (key === undefined ? env("KEY_FILE") : undefined);
        this.key = this.keyFile ? this.readKey(this.keyFile) : checkKey("key", key ?? env("KEY") ?? "");
        this.rereadsKey = !(this.keyFile && platform.isPipe?.(this.keyFile));
        this.namespace = checkNamespace(options.namespace ?? env("NAMESPACE") ?? "");
        const { tls = parseSwitch(env("TLS")) } = options;
        if (typeof tls === "boolean" || tls === undefined) {
            this.certificates = tls === false ? {} : { caFile: env("TLS_CA"), certFile: env("TLS_CLIENT_CERT"), keyFile: env("TLS_CLIENT_KEY") };
            this.tls = tls ?? (Object.values(this.certificates).some(Boolean) || undefined);
        }
        else {
            (0, check_js_1.checkOptions)(tls, TLS_OPTIONS);
            this.certificates = tls;
            this.tls = true;
        }
        const given = [address ?? env("ADDR") ?? "127.0.0.1:7401"].flat().flatMap((list) => (0, check_js_1.checkText)("address", list, Infinity).split(","));
        this.addresses = [...new Set(given.map((text) => text.trim()).filter(Boolean).map((text) => this.origin(text)))];
        if (this.addresses.length === 0)
            throw (0, errors_js_1.invalid)("address", "is empty: name a node's HTTP port, such as 127.0.0.1:7401");
    }
    /** Adds the scheme and port to an address. Sending a key to another host requires TLS, unless `tls` is false. */
    origin(address) {
        const [, scheme, host] = /^(?:(https?):\/\/)?([^/?#@\s]+)\/?$/i.exec(address) ?? [];
        if (host === undefined || !isUrl(`http://${host}`)) {
            const shown = address.replace(/[^/]*@/, "…@");
            throw (0, errors_js_1.invalid)("address", `${JSON.stringify(shown)} is not valid: write HOST:PORT or https://HOST:PORT, without a path or a key`);
        }
        const exposesKey = (this.key !== "" || this.tokens !== undefined) && !isLoopback(`http://${host}`);
        const secure = scheme === undefined ? (this.tls ?? exposesKey) : scheme.toLowerCase() === "https";
        if (!secure && (this.tls ?? exposesKey)) {
            throw (0, errors_js_1.invalid)("address", `${address} has no TLS, which the key or the TLS settings need: write https://, or set tls to false`);
        }
        const port = scheme === undefined && !/:\d+$/.test(host) ? ":7401" : "";
        return new URL(`${secure ? "https" : "http"}://${host}${port}`).origin;
    }
    /** Returns a new object with the headers that every request must carry. */
    headers() {
        if (this.keyFile && performance.now() - this.keyReadAt > KEY_FILE_TTL_MS)
            this.rereadKey();
        const headers = {};
        const key = this.tokens?.current ?? this.key;
        if (key)
            headers.authorization = `Bearer ${key}`;
        // A token begins with "e". The nodes then treat a refusal that the next token may end as a temporary failure.
        if ((this.tokens ?? this.keyFile) && key.startsWith("e"))
            headers["waystation-token-renews"] = "true";
        if (this.namespace)
            headers["waystation-namespace"] = this.namespace;
        return headers;
    }
    /** Reads the key file now, if there is one. */
    rereadKey() {
        if (!this.keyFile || !this.rereadsKey)
            return;
        this.keyReadAt = performance.now();
        try {
            this.key = (0, tokens_js_1.checkSuccessor)(this.key, this.readKey(this.keyFile));
            this.keyFileFails = false;
        }
        catch (error) {
            // The key file may be in the middle of an update. Keep the previous key, which stays valid for a while after a rotation.
            if (!this.keyFileFails)
                console.warn(`waystation: the key file cannot be used, so the previous key stays in use: ${(0, errors_js_1.messageOf)(error)}`);
            this.keyFileFails = true;
        }
    }
    /**
     * Returns the error to act on, for a node's answer to a request that had the headers `sent`. The refusal of a secret
     * is final only if the key file, read again now, still has that secret.
     */
    reconsider(error, sent) {
        if (!this.keyFile || error.code !== "UNAUTHENTICATED")
            return error;
        this.rereadKey();
        return this.headers().authorization === sent.authorization ? error : new errors_js_1.KeyReplacedError(error.detail);
    }
    readKey(path) {
        let bytes;
        try {
            bytes = this.platform.readFile(path);
        }
        catch (error) {
            // Show only the error code. The message contains the path, and the user may have passed the secret key itself as the path.
            throw (0, errors_js_1.invalid)("keyFile", `cannot be read (${error.code ?? (0, errors_js_1.messageOf)(error)}): name a file that this user may read`);
        }
        const lines = new TextDecoder().decode(bytes).split(/[\r\n]/).map((line) => line.trim()).filter((line) => line !== "" && !line.startsWith("#"));
        if (bytes.includes(0))
            throw (0, errors_js_1.invalid)("keyFile", "is not text in UTF-8: save it as UTF-8");
        if (lines.length !== 1)
            throw (0, errors_js_1.invalid)("keyFile", `has ${lines.length} lines with text: it must have one key`);
        return checkKey("keyFile", lines[0]);
    }
}
exports.Settings = Settings;
function isLoopback(origin) {
    return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(origin).hostname);
}
function checkKey(field, key) {
    const trimmed = (0, check_js_1.checkText)(field, key, MAX_TOKEN_BYTES).trim();
    if (!/^[!-~]*$/.test(trimmed))
        throw (0, errors_js_1.invalid)(field, "has characters that no key has: use the key as `waystation key create` prints it");
    return trimmed;
}
function checkNamespace(name) {
    if (/^([a-z0-9][a-z0-9._-]*)?$/.test((0, check_js_1.checkText)("namespace", name, 256)))
        return name;
    throw (0, errors_js_1.invalid)("namespace", `${JSON.stringify(name)} is not valid: use lower-case letters, digits, '-', '_' or '.', and begin with a letter or digit`);
}
function parseSwitch(text) {
    if (text === undefined)
        return undefined;
    if (/^(1|t|true)$/i.test(text))
        return true;
    if (/^(0|f|false)$/i.test(text))
        return false;
    throw (0, errors_js_1.invalid)("WAYSTATION_TLS", `${JSON.stringify(text)} is not valid: use true or false`);
}
/** Like URL.canParse, which the jsdom of Jest 29 lacks. */
function isUrl(text) {
    try {
        new URL(text);
        return true;
    }
    catch {
        return false;
    }
}
