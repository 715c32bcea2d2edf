import { call, type Schemas } from "../api/call";

export type FigurePoint = Schemas["FigurePoint"];
export type FiguresAnswer = Schemas["GetFiguresResponse"];

/** Returns the figures since the given time. If no time is given, it returns the figures of the last hour. */
export function getFigures(since: string | undefined, signal: AbortSignal) {
  return call("GetFigures", { query: { since }, signal, namespace: "" });
}
