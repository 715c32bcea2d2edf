"use strict";
// Reads key files and PEM files, in the forms that the commands and the other clients accept.
Object.defineProperty(exports, "__esModule", { value: true });
exports.linesOf = linesOf;
exports.pemBlocksOf = pemBlocksOf;
const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s]*)-----END \1-----/g;
const BOUNDARY = /-----(BEGIN|END) [A-Z0-9 ]+-----/;
/** Returns a key file's lines, apart from empty ones and comments. */
function linesOf(bytes) {
    // Node.js without ICU decodes only little-endian UTF-16.
    const content = bytes[0] === 0xfe && bytes[1] === 0xff ? bytes.map((_, i) => bytes[i ^ 1] ?? 0) : bytes;
    const text = new TextDecoder(content[0] === 0xff && content[1] === 0xfe ? "utf-16le" : "utf-8").decode(content);
    return text.split(/[\r\n]/).map((line) => line.trim()).filter((line) => line !== "" && !line.startsWith("#"));
}
/** Returns a file's blocks of one kind, as plain PEM. OpenSSL would silently skip some of the original ones. */
function pemBlocksOf(bytes, kind) {
    // PEM is ASCII. Dropping zero bytes and non-ASCII bytes removes byte order marks, and converts UTF-16 to ASCII.
    const text = new TextDecoder().decode(bytes.filter((b) => b > 0 && b < 0x7f)).replace(/^[ \t]*#.*/gm, "").replace(/\\[nr]/g, "\n");
    if (kind === "PRIVATE KEY" && /BEGIN ENCRYPTED|4,ENCRYPTED/.test(text)) {
        throw new Error("has a key with a password: write it without one, with `openssl pkey -in FILE -out NEW`");
    }
    if (BOUNDARY.test(text.replace(BLOCK, "")))
        throw new Error("has a damaged block: copy the file again");
    return [...text.matchAll(BLOCK)]
        .filter(([, name]) => name.endsWith(kind))
        .map(([, name, body]) => `-----BEGIN ${name}-----\n${body.replace(/\s/g, "").replace(/.{1,64}/g, "$&\n")}-----END ${name}-----\n`);
}
