import { call, type Body, type Query, type Schemas } from "../api/call";

export type Schedule = Schemas["Schedule"];

export function listSchedules(query: Query<"ListSchedules">, signal: AbortSignal) {
  return call("ListSchedules", { query, signal });
}

export function createSchedule(body: Body<"CreateSchedule">) {
  return call("CreateSchedule", { body });
}

/** Replaces the schedule's whole definition with `body`. */
export function updateSchedule(name: string, body: Body<"UpdateSchedule">) {
  return call("UpdateSchedule", { path: { name }, body });
}

export function deleteSchedule(name: string) {
  return call("DeleteSchedule", { path: { name } });
}
