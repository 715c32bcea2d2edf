export interface AdminOptions {
    signal?: AbortSignal | undefined;
    timeoutMs?: number | undefined;
}
/** One request. The path is escaped, and includes the query. */
export interface AdminRoute {
    method: string;
    path: string;
    body?: Record<string, unknown>;
    /** Whether the request is safe to repeat when its outcome is unknown. */
    idempotent: boolean;
    /** The node may need longer than the client's timeout. */
    lasts: boolean;
}
export type AdminSend = (route: AdminRoute, options?: AdminOptions) => Promise<unknown>;
/**
 * For each object, its fields: the name here, the key in JSON, and the kind. A kind is "int64", "duration", "time",
 * "bytes", the name of an object, or "" for no conversion. "{}" before it stands for a map of such values.
 */
export type Shapes = Record<string, [name: string, key: string, kind: string][] | undefined>;
interface Description extends Omit<AdminRoute, "body"> {
    /** The parameter that selects the route, as name=value, or "". */
    fixed: string;
    query: string[];
    request: string;
    answer: string;
}
export declare function invoke(send: AdminSend, shapes: Shapes, route: Description, variables: (string | number)[], request: unknown, options?: AdminOptions): Promise<unknown>;
export {};
