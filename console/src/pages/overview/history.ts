import { timeOfDay } from "../../lib/time";
import type { FigurePoint, FiguresAnswer } from "../../services/figures";

const hourMs = 3_600_000;

const timeOf = (point: FigurePoint) => Date.parse(point.at ?? "");

/** Merges a new answer into the history. New points replace old points with the same time. Points older than an hour are dropped. */
export function merge(before: FiguresAnswer | undefined, answer: FiguresAnswer): FiguresAnswer {
  const byTime = new Map([...(before?.points ?? []), ...answer.points].map((point) => [timeOf(point), point]));
  const oldest = Date.parse(answer.now ?? "") - hourMs;
  const points = [...byTime.values()].filter((point) => !(timeOf(point) < oldest));
  return { ...answer, points: points.sort((a, b) => timeOf(a) - timeOf(b)) };
}

/** Returns the newest point, or undefined if that point is outdated. */
export function current({ points, now, step_ms }: FiguresAnswer): FigurePoint | undefined {
  const last = points.at(-1);
  return last && Date.parse(now ?? "") - timeOf(last) <= 3 * step_ms ? last : undefined;
}

/** Returns a chart's times, and a function that returns its values. Missing points become null, so that an outage appears as a gap. */
export function timeline({ points, step_ms }: FiguresAnswer) {
  const slots = points.flatMap((point, i): { at: number; point?: FigurePoint }[] => {
    const at = timeOf(point);
    const afterGap = i > 0 && at - timeOf(points[i - 1]!) > 1.5 * step_ms;
    return afterGap ? [{ at: at - step_ms }, { at, point }] : [{ at, point }];
  });
  return {
    times: slots.map(({ at }) => at),
    // If a node's data is missing, treat a zero as unknown.
    values: (read: (point: FigurePoint) => number | undefined) =>
      slots.map(({ point }) => (point?.partial ? read(point) || null : ((point && read(point)) ?? null))),
  };
}

/** Returns the first and the last time for which some node's data is missing. */
export function incomplete({ points }: FiguresAnswer): [number, number] | undefined {
  const times = points.filter((point) => point.partial).map(timeOf);
  return times.length > 0 ? [times[0]!, times.at(-1)!] : undefined;
}

/** Returns a title that says for how long no packet has arrived. The history may cover less than an hour, because a restart clears it. */
export function quietTitle({ points: [first], now, step_ms }: FiguresAnswer): string {
  if (!first) return "No figures yet";
  const whole = Date.parse(now ?? "") - timeOf(first) >= hourMs - 2 * step_ms;
  return whole ? "No packets in the last hour" : `No packets since ${timeOfDay(timeOf(first))}`;
}
