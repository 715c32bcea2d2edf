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
    /** Whether the node may need longer than the client's timeout to answer. */
    lasts: boolean;
}
export type AdminSend = (route: AdminRoute, options?: AdminOptions) => Promise<unknown>;
/**
 * Lists the fields of each object. A field has a JavaScript name, a JSON key and a kind. The kind is "int64", "duration", "time",
 * "bytes" or the name of an object. It is "" if the field needs no conversion. The prefix "{}" means a map of such values.
 */
export type Shapes = Record<string, [name: string, key: string, kind: string][] | undefined>;
interface Description extends Omit<AdminRoute, "body"> {
    /** The query parameter that selects the route, in the form name=value. It is "" if the route needs no such parameter. */
    fixed: string;
    query: string[];
    request: string;
    answer: string;
}
export declare function invoke(send: AdminSend, shapes: Shapes, route: Description, variables: (string | number)[], request: unknown, options?: AdminOptions): Promise<unknown>;
export {};
