import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { Store } from "../lib/store";
import { Poller, type PollState } from "./poller";

export interface Poll<T> extends PollState<T> {
  refresh: () => void;
}

type Load<T> = (signal: AbortSignal) => Promise<T>;

/** Counts how often the page was told to reload its data after an action. */
export const changes = new Store(0);

/** Reloads the value of every usePoll on the page. An action calls this function after it has changed something. */
export function refreshAll(): void {
  changes.set(changes.value + 1);
}

/**
 * Loads a value, and reloads it `everyMs` after each answer while the tab is visible. Pass Infinity to reload only after an action.
 * When an input changes, it drops the old value and restarts. The inputs must include every value that the load function uses.
 */
export function usePoll<T>(load: Load<T>, inputs: unknown[], everyMs = 2000): Poll<T> {
  return usePoller(load, inputs, everyMs, true);
}

/** Loads a value that never changes, such as a packet's content or a module: `useOnce(() => import("./big"), [])`. */
export function useOnce<T>(load: Load<T>, inputs: unknown[]): Poll<T> {
  return usePoller(load, inputs, Infinity, false);
}

function usePoller<T>(load: Load<T>, inputs: unknown[], everyMs: number, followsChanges: boolean): Poll<T> {
  const [latest, setLatest] = useState<{ from: Poller<T>; state: PollState<T> }>();
  const poller = useMemo(() => {
    const from: Poller<T> = new Poller(load, everyMs, (state) => setLatest({ from, state }));
    return from;
  }, [everyMs, ...inputs]);

  useLayoutEffect(() => {
    const followTab = () => poller.setPaused(document.hidden);
    followTab();
    poller.refresh();
    document.addEventListener("visibilitychange", followTab);
    const unsubscribe = followsChanges ? changes.subscribe(() => poller.refresh()) : undefined;
    return () => {
      document.removeEventListener("visibilitychange", followTab);
      unsubscribe?.();
      poller.stop();
    };
  }, [poller]);

  return { ...(latest?.from === poller ? latest.state : { stale: false }), refresh: () => poller.refresh() };
}
