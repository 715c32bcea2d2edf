export type TokenFunction = () => string | Promise<string>;
/** Returns the text that replaces a token. It refuses what is neither a token nor a key, such as a script's error. */
export declare function checkSuccessor(old: string, next: string): string;
export declare class Tokens {
    private readonly source;
    private readonly check;
    current: string;
    private nextAt;
    private pauseMs;
    private running;
    /** Resolves when requests should no longer wait for the last call of the function. */
    private waited;
    private failure;
    constructor(source: TokenFunction, check: (token: string) => string);
    /** Renews `current` if that is due. It throws only if there has never been a token. */
    refresh(): Promise<void>;
    private renew;
}
