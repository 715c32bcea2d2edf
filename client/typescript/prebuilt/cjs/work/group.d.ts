import type { WorkContext, WorkOptions } from "./options.js";
type Filter = Pick<WorkOptions, "repos" | "kinds">;
export declare function hasFilter({ repos, kinds }: Filter): boolean;
/** Compares the group's filter with the worker's. Call it before each stream, because the group may have been replaced. */
export declare function checkFilter(context: WorkContext, address: string): Promise<void>;
/**
 * Creates the group if `cause` says that it is missing, and otherwise throws `cause`. A stream never creates its group,
 * because that group would have no filter, and the worker would not learn that it is new.
 */
export declare function createMissingGroup({ connection, config }: WorkContext, address: string, cause: unknown): Promise<void>;
export {};
