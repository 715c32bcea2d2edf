/** Registers the tsx loader in this thread if the program uses tsx. On older versions of Node.js, threads do not inherit the loader. */
export declare function inheritTsx(): Promise<void>;
