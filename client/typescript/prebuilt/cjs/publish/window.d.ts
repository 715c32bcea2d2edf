/** Counts the packets that wait for their receipts. */
export declare class Window {
    private readonly maxPackets;
    private readonly maxBytes;
    packets: number;
    private bytes;
    private serial;
    private readonly roomWaiters;
    private readonly flushes;
    constructor(maxPackets: number, maxBytes: number);
    get full(): boolean;
    /** Throws if the additional packets and bytes would exceed the hard limits. */
    check(packets: number, bytes: number): void;
    /** Counts a packet as unconfirmed, and returns its serial number. */
    add(bytes: number): number;
    remove(serial: number, bytes: number): void;
    room(signal?: AbortSignal): Promise<void>;
    /** Resolves when each packet that is unconfirmed now is stored or has failed. */
    flush(signal?: AbortSignal): Promise<void>;
}
/** Adds a waiter to the set, and removes it when its `done` callback is called or a signal aborts. */
export declare function wait<W>(waiters: Set<W>, make: (done: () => void) => W, ...signals: (AbortSignal | undefined)[]): Promise<void>;
