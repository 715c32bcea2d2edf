import { call, type Query, type Schemas } from "../api/call";

export type AuditRecord = Schemas["AuditRecord"];

const maxSteps = 5;

/** Returns a page of audit records, newest first. With a filter, a page can be empty. The function then tries a few more pages. */
export async function listAudit(query: Query<"ListAudit">, signal: AbortSignal) {
  for (let step = 1, { cursor } = query; ; step++) {
    const page = await call("ListAudit", { query: { ...query, cursor, newest_first: true }, signal });
    if (page.records.length > 0 || !page.cursor || step === maxSteps) return page;
    cursor = page.cursor;
  }
}
