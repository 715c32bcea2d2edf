import { KeyReplacedError } from "../errors.js";
import type { Platform, TlsOptions } from "./platform.js";
import { Tokens, type TokenFunction } from "./tokens.js";
export interface AccessOptions {
    /** The key that `waystation key create` has printed. Pass "" to use no key. Default: `WAYSTATION_KEY_FILE`, or else `WAYSTATION_KEY`. */
    key?: string | undefined;
    /** A file with the key, or with a token. It is read again every second, so a rotated key or a renewed token needs no restart. */
    keyFile?: string | undefined;
    /**
     * Returns a token of an OpenID Connect provider, to send instead of a key. The client calls it at most once a second,
     * so it should cache its token. If it fails, the previous token stays in use, and that pause doubles up to 30 s.
     */
    token?: TokenFunction | undefined;
    /** Default: `WAYSTATION_NAMESPACE`, or else the key's namespace, or else `default`. */
    namespace?: string | undefined;
    /**
     * Pass `true` or certificates to turn TLS on. Pass `false` to turn it off, even if a key is set. Default: the `WAYSTATION_TLS…` variables.
     * If those variables are not set, TLS is used for `https://` addresses, and whenever a key is sent to another host.
     */
    tls?: boolean | TlsOptions | undefined;
}
export declare class Settings {
    private readonly platform;
    /** The configured addresses, in the form `http://127.0.0.1:7401`. */
    readonly addresses: readonly string[];
    readonly namespace: string;
    readonly certificates: TlsOptions;
    /** If set, it must be refreshed before `headers` is called for a new request. */
    readonly tokens: Tokens | undefined;
    /** Whether to use TLS. If undefined, this is decided separately for each address. */
    private readonly tls;
    private readonly keyFile;
    /** False for a pipe, which can be read only once. */
    private readonly rereadsKey;
    private key;
    private keyReadAt;
    private keyFileFails;
    constructor(address: string | readonly string[] | undefined, options: AccessOptions, platform: Platform);
    /** Adds the scheme and port to an address. Sending a key to another host requires TLS, unless `tls` is false. */
    origin(address: string): string;
    /** Returns a new object with the headers that every request must carry. */
    headers(): Record<string, string>;
    /** Reads the key file now, if there is one. */
    rereadKey(): void;
    /**
     * Returns the error to act on, for a node's answer to a request that had the headers `sent`. The refusal of a secret
     * is final only if the key file, read again now, still has that secret.
     */
    reconsider<E extends {
        code: string;
        detail: string;
    }>(error: E, sent: Record<string, string>): E | KeyReplacedError;
    private readKey;
}
export declare function isLoopback(origin: string): boolean;
