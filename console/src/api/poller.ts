import { ApiError, asError, hasCode } from "./errors";

export interface PollState<T> {
  /** The last answer. It is kept after a temporary error, and dropped after a permanent one. */
  data?: T;
  /** Why the last attempt failed. */
  error?: Error;
  /** True if data may no longer be current: the last attempt failed, or its answer is overdue. */
  stale: boolean;
  /** The time at which `data` arrived, according to the browser's clock. */
  at?: number;
}

const overdueMs = 5000;
const retryMs = 2000;

/**
 * Loads a value again and again. It has at most one request in flight, waits everyMs after each answer,
 * and starts no request while it is paused. With everyMs = Infinity it reloads only after a temporary error.
 */
export class Poller<T> {
  #state: PollState<T> = { stale: false };
  #timer: ReturnType<typeof setTimeout> | undefined;
  #flight: AbortController | undefined;
  #paused = false;
  #due = false;

  constructor(
    private readonly load: (signal: AbortSignal) => Promise<T>,
    private readonly everyMs: number,
    private readonly report: (state: PollState<T>) => void,
  ) {}

  /** Reloads the value now. A request in flight is abandoned, because its answer may not include the caller's latest change. */
  refresh(): void {
    this.stop();
    if (this.#paused) this.#due = true;
    else void this.#ask();
  }

  setPaused(paused: boolean): void {
    this.#paused = paused;
    if (paused || !this.#due) return;
    if (Date.now() - (this.#state.at ?? Infinity) > this.everyMs + overdueMs) this.#markStale();
    this.refresh();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#flight?.abort();
    this.#due = false;
  }

  async #ask(): Promise<void> {
    const { signal } = (this.#flight = new AbortController());
    this.#timer = setTimeout(() => this.#markStale(), overdueMs);
    let next: PollState<T>;
    let waitMs = this.everyMs;
    try {
      next = { data: await this.load(signal), stale: false, at: Date.now() };
    } catch (thrown) {
      const error = asError(thrown);
      const mayPass = hasCode(error, "AWAY", "UNAVAILABLE", "UNKNOWN", "RESOURCE_EXHAUSTED");
      next = mayPass ? { ...this.#state, error, stale: this.#state.at !== undefined } : { error, stale: false };
      if (mayPass) waitMs = Math.max(retryMs, error instanceof ApiError ? error.retryAfterMs : 0);
    }
    if (signal.aborted) return;
    clearTimeout(this.#timer);
    if (waitMs !== Infinity) this.#timer = setTimeout(() => this.refresh(), waitMs);
    this.report((this.#state = next));
  }

  #markStale(): void {
    if (this.#state.at !== undefined) this.report((this.#state = { ...this.#state, stale: true }));
  }
}
