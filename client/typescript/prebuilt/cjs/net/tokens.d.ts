export type TokenFunction = () => string | Promise<string>;
export declare class Tokens {
    private readonly source;
    private readonly check;
    current: string;
    private nextAt;
    private running;
    /** Resolves when requests should no longer wait for the last call of the function. */
    private waited;
    private failure;
    constructor(source: TokenFunction, check: (token: string) => string);
    /** Renews `current` if that is due. It throws only if there has never been a token. */
    refresh(): Promise<void>;
    private renew;
}
