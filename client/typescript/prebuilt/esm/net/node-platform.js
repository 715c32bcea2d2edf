import { X509Certificate } from "node:crypto";
import { readFileSync, statSync, writeSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { hostname } from "node:os";
import { finished } from "node:stream/promises";
import { setImmediate } from "node:timers";
import { createSecureContext } from "node:tls";
import { promisify } from "node:util";
import * as zlib from "node:zlib";
import { invalid, messageOf } from "../errors.js";
import { decodeFrames } from "../wire/zstd.js";
import { isolate } from "../work/context.js";
import { repeatInThread, startPulseThread } from "./node-pulses.js";
// Node.js has zstd from 22.15 on.
const { zstdCompressSync, zstdDecompressSync } = zlib;
/** Compresses in the thread pool, so that a large message does not block the event loop. */
const gzip = promisify(zlib.gzip);
/** Returns zlib's buffer size for a result of about this many bytes. Each full buffer costs a further call into zlib. */
function chunkSizeFor(bytes) {
    return Math.min(Math.ceil(bytes) + 1024, 1 << 20);
}
const exitWarnings = new Set();
function printExitWarnings() {
    for (const message of exitWarnings)
        writeSync(2, `${message()}\n`);
    if (!Number(process.exitCode))
        process.exitCode = 1;
}
/** The platform for Node.js. It uses node:http, which is faster than fetch and accepts custom certificates. */
export const nodePlatform = {
    env: process.env,
    processName: () => `${hostname().replace(/[^!-~]/g, "?").slice(0, 64)}-${process.pid}`,
    gzip: {
        compress: (content) => zlib.gzipSync(content, { level: 1 }),
        decompress: (content, maxOutputLength) => zlib.gunzipSync(content, { maxOutputLength }),
    },
    zstd: zstdCompressSync && zstdDecompressSync && {
        compress: (content) => zstdCompressSync(content),
        // A result keeps zlib's whole output buffer (`chunkSize`) in memory, so use a small buffer for a small zstd frame.
        decompress: (content, maxBytes) => decodeFrames(content, maxBytes, (frame, maxOutputLength) => zstdDecompressSync(frame, { maxOutputLength, chunkSize: Math.min(8 * frame.length, zlib.constants.Z_DEFAULT_CHUNK) })),
    },
    wireGzip: {
        compress: (message) => gzip(message, { level: 1, chunkSize: chunkSizeFor(message.length / 3) }),
        decompress: (message, maxOutputLength) => zlib.gunzipSync(message, { maxOutputLength, chunkSize: chunkSizeFor(message.length * 5) }),
    },
    isolate,
    transport: (tls) => new NodeTransport(tls),
    readFile: (path) => readFileSync(path),
    isPipe: (path) => !statSync(path).isFile(),
    defer: (task) => void setImmediate(task),
    warnAtExit(message) {
        if (exitWarnings.size === 0)
            process.on("exit", printExitWarnings);
        exitWarnings.add(message);
        return () => {
            exitWarnings.delete(message);
            if (exitWarnings.size === 0)
                process.off("exit", printExitWarnings);
        };
    },
};
// An idle connection does not keep the process alive. It is closed long before a node or a proxy would close it, because
// a request that is sent just as the peer closes the connection has an unknown outcome.
const POOL = { keepAlive: true, timeout: 4000, noDelay: true };
class NodeTransport {
    plain = new http.Agent(POOL);
    secure = new https.Agent(POOL);
    certificates;
    pulses = {
        start: startPulseThread,
        repeat: (request, progress, intervalMs, signal) => repeatInThread({ ...request, progress }, this.certificates?.texts ?? {}, intervalMs, signal),
    };
    constructor(tls) {
        if (Object.values(tls).every((value) => value === undefined))
            return;
        this.certificates = loadCertificates(tls);
        const connect = this.secure.createConnection.bind(this.secure);
        this.secure.createConnection = (options, callback) => {
            try {
                this.certificates = loadCertificates(tls);
            }
            catch {
                // The certificate files may be in the middle of an update. Use the previous certificates, which are usually still valid.
            }
            return connect({ ...options, secureContext: this.certificates?.context }, callback);
        };
    }
    send({ address, method, path, headers, body }, background) {
        const secure = address.startsWith("https:");
        const request = (secure ? https : http).request(address, { method, path, headers, agent: secure ? this.secure : this.plain });
        let connected = false;
        request.once("socket", (socket) => {
            if (background)
                socket.unref();
            if (request.reusedSocket)
                connected = true;
            else
                socket.once(secure ? "secureConnect" : "connect", () => (connected = true));
        });
        const response = new Promise((resolve, reject) => {
            request.on("error", reject);
            request.once("response", (r) => resolve({
                status: r.statusCode ?? 0,
                header: (name) => r.headers[name]?.toString(),
                body: r,
                forEach: (take) => finished(r.on("data", take)),
            }));
        });
        request.end(body);
        // Pass no error to `destroy`. An error would crash the process just after the response has ended, when the socket
        // has no error listener.
        return { response, mayHaveArrived: () => connected, abort: () => request.destroy() };
    }
    close() {
        this.plain.destroy();
        this.secure.destroy();
    }
}
function loadCertificates(tls) {
    const want = "want PEM in UTF-8, with its line breaks and without indentation";
    const [ca, cert, key] = ["ca", "cert", "key"].map((name) => {
        const file = tls[`${name}File`];
        try {
            const source = tls[name] ?? (file === undefined ? undefined : readFileSync(file));
            const text = source === undefined ? undefined : new TextDecoder().decode(Buffer.from(source));
            if (name === "ca" && text !== undefined)
                new X509Certificate(text); // createSecureContext ignores an invalid CA
            return text;
        }
        catch (error) {
            throw invalid(`tls.${name}${file === undefined ? "" : "File"}`, `${messageOf(error)}: ${want}, as text in ${name} or as a path in ${name}File`);
        }
    });
    if (cert === "" || key === "" || !cert !== !key)
        throw invalid("tls", "a client certificate needs its key: set both or neither");
    try {
        const texts = { ca, cert, key };
        return { texts, context: createSecureContext(texts) };
    }
    catch (error) {
        throw invalid("tls", `the certificate and its key cannot be used (${messageOf(error)}): ${want}, the key's certificate first, and a key without a password`);
    }
}
