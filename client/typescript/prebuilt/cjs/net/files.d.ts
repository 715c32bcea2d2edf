/** Returns a key file's lines, apart from empty ones and comments. */
export declare function linesOf(bytes: Uint8Array): string[];
/** Returns a file's blocks of one kind, as plain PEM. OpenSSL would silently skip some of the original ones. */
export declare function pemBlocksOf(bytes: Uint8Array, kind: "CERTIFICATE" | "PRIVATE KEY"): string[];
