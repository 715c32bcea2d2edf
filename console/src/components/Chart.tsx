import "uplot/dist/uPlot.min.css";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { duration } from "../lib/format";
import { Store, useStore } from "../lib/store";
import { timeOfDay, utc, zoneAt } from "../lib/time";

export interface Series {
  label: string;
  /** One value for each point in time. A null value leaves a gap in the line. */
  values: (number | null)[];
  /** By default, the position of the series in the list selects its colour. */
  color?: "blue" | "teal" | "violet" | "amber" | "red";
  dashed?: boolean;
}

interface Props {
  /** A description of the chart for screen readers. */
  label: string;
  /** Milliseconds since 1970, ascending. */
  times: number[];
  series: Series[];
  format: (value: number) => string;
  /** The first and last time on the axis. By default the axis covers the data. */
  span?: [number, number];
  height?: number;
  /** Set this if the values are whole numbers. The axis then shows no fractions. */
  whole?: boolean;
}

const scheme = matchMedia("(prefers-color-scheme: dark)");
const dark = new Store(scheme.matches);
scheme.addEventListener("change", () => dark.set(scheme.matches));

const colorOf = (series: Series, index: number) => series.color ?? (["blue", "teal", "violet", "amber"] as const)[index % 4]!;

/** A line chart over time. The legend shows the values under the pointer, or the latest values if the pointer is elsewhere. */
export function Chart(props: Props) {
  const { label, times, series, format, height = 160 } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const latest = useRef(props);
  latest.current = props;
  const [pointed, setPointed] = useState<number | null>(null);

  const look = JSON.stringify([useStore(dark), useStore(utc), height, series.map((one) => [one.color, one.dashed])]);
  useLayoutEffect(() => {
    const element = box.current!;
    const chart = new uPlot({ ...options(element, () => latest.current, setPointed), width: element.clientWidth, height }, [], element);
    plot.current = chart;
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [look]);
  useLayoutEffect(() => plot.current?.setData([times, ...series.map((one) => one.values)]), [look, times, series]);

  const at = pointed === null ? undefined : times[pointed];
  return (
    <div class="chart">
      <div class="chart-plot" ref={box} style={{ height: `${height}px` }} role="img" aria-label={`${label}. ${summary(props)}`} />
      <div class="legend">
        {series.map((one, index) => {
          const value = pointed === null ? one.values.findLast((v) => v !== null) : one.values[pointed];
          return (
            <span>
              <i class={one.dashed ? "dashed" : undefined} style={{ color: `var(--${colorOf(one, index)})` }} />
              {one.label} <b>{typeof value === "number" ? format(value) : "–"}</b>
            </span>
          );
        })}
        <span class="legend-time">{at === undefined ? zoneAt(times.at(-1) ?? Date.now()) : timeOfDay(at)}</span>
      </div>
    </div>
  );
}

function summary({ times, series, format }: Props): string {
  const sentences = series.map(({ label, values }) => {
    const known = values.filter((value) => value !== null);
    if (known.length === 0) return `${label}: no values yet.`;
    const highest = Math.max(...known);
    const peak = timeOfDay(times[values.indexOf(highest)]!);
    return `${label}: last ${format(known.at(-1)!)}, lowest ${format(Math.min(...known))}, highest ${format(highest)} at ${peak}.`;
  });
  return sentences.join(" ");
}

const wholeSteps = [1, 10, 100, 1e3, 1e4, 1e5, 1e6].flatMap((power) => [power, 2 * power, 5 * power]);
const durationSteps = [
  ...[0.01, 0.05, 0.1, 0.5, ...wholeSteps.filter((ms) => ms <= 20_000), 30_000],
  ...[1, 2, 5, 10, 30].map((minutes) => minutes * 60_000),
  ...[1, 2, 6, 12, 24, 48, 240, 720, 2400, 24_000].map((hours) => hours * 3_600_000),
];

/** Returns the indexes of the values that have a gap on both sides. No line passes through these values. */
function lonePoints(chart: uPlot, series: number): number[] {
  const values = chart.data[series] as (number | null)[];
  const known = (i: number) => typeof values[i] === "number";
  return [...values.keys()].filter((i) => known(i) && !known(i - 1) && !known(i + 1));
}

function options(element: Element, props: () => Props, onPoint: (index: number | null) => void): Omit<uPlot.Options, "width" | "height"> {
  const style = getComputedStyle(element);
  const token = (name: string) => style.getPropertyValue(`--${name}`);
  const axis = { stroke: token("muted"), font: `12px ${style.fontFamily}`, ticks: { show: false } };
  const clock = (at: number, step: number) => timeOfDay(at).slice(0, step < 60_000 ? 8 : 5);
  return {
    ms: 1,
    padding: [10, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [(chart) => onPoint(chart.cursor.idx ?? null)] },
    scales: {
      x: { range: (_, first, last) => props().span ?? [Math.min(first, last - 60_000), last] },
      y: { range: (_, __, highest) => [0, highest > 0 ? highest * 1.1 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 28,
        gap: 8,
        space: 62,
        incrs: durationSteps,
        grid: { show: false },
        values: (_, ticks, __, ___, step) => ticks.map((at) => clock(at, step)),
      },
      {
        ...axis,
        size: (_, labels: string[] | null) => 12 + 7 * Math.max(3, ...(labels ?? []).map((text) => text.length)),
        gap: 8,
        ...(props().whole && { incrs: wholeSteps }),
        ...(props().format === duration && { incrs: durationSteps }),
        space: 28,
        grid: { stroke: token("line"), width: 1 },
        values: (_, ticks) => ticks.map((v) => props().format(v)),
      },
    ],
    series: [
      {},
      ...props().series.map((one, index) => ({
        stroke: token(colorOf(one, index)),
        fill: index === 0 && !one.dashed ? `${token(colorOf(one, index))}18` : undefined,
        width: 1.5,
        dash: one.dashed ? [5, 4] : undefined,
        points: { show: false, filter: lonePoints, size: 4, fill: token(colorOf(one, index)) },
      })),
    ],
  };
}
