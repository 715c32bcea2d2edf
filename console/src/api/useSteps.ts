// Counting and searching can take long, so the node does both in steps. Each answer contains the cursor of the next step.
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { asError } from "./errors";

export interface Steps<T> {
  /** The combined result of the steps so far. */
  value: T;
  state: "running" | "stopped" | "finished";
  /** Why the last step failed. Resuming repeats that step. */
  error?: Error;
  stop: () => void;
  resume: () => void;
}

/** Runs one step, and returns the updated value and the next cursor. The cursor is empty before the first step and after the last. */
export type Step<T> = (value: T, cursor: string, signal: AbortSignal) => Promise<[T, string]>;

/**
 * Performs a long operation (counting or searching) in steps while the tab is visible. It restarts when one of the inputs
 * changes. It pauses when `enough` returns true. `enough` gets the current value, and the value at the last start or resume.
 */
export function useSteps<T>(initial: T, step: Step<T>, inputs: unknown[], enough?: (value: T, atStart: T) => boolean): Steps<T> {
  const [, setRenders] = useState(0);
  const steps = useMemo(() => {
    let cursor = "";
    let flight = new AbortController();
    const update = (change: Partial<Steps<T>>) => {
      Object.assign(self, change);
      setRenders((n) => n + 1);
    };
    async function run(signal: AbortSignal) {
      const atStart = self.value;
      do {
        await tabVisible(signal);
        const [value, next] = await step(self.value, cursor, signal);
        signal.throwIfAborted();
        cursor = next;
        update({ value, state: !next ? "finished" : enough?.(value, atStart) ? "stopped" : "running" });
      } while (self.state === "running");
    }
    const self: Steps<T> = {
      value: initial,
      state: "running",
      stop() {
        flight.abort();
        if (self.state === "running") update({ state: "stopped" });
      },
      resume() {
        flight.abort();
        const { signal } = (flight = new AbortController());
        update({ state: "running", error: undefined });
        run(signal).catch((thrown: unknown) => {
          if (!signal.aborted) update({ state: "stopped", error: asError(thrown) });
        });
      },
    };
    return self;
  }, inputs);
  useLayoutEffect(() => {
    steps.resume();
    return steps.stop;
  }, [steps]);
  return { ...steps };
}

/** Resolves at once in a visible tab, and otherwise when the tab is shown. */
export function tabVisible(signal: AbortSignal): Promise<unknown> {
  if (!document.hidden) return Promise.resolve();
  return new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true, signal }));
}
