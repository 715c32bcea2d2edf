import type { SharedProgress } from "../net/platform.js";
import type { LeaseRef } from "./messages.js";

// The cells of the shared memory. The pulse thread reads them in the same order.
const BLOCKER = 0;
const UNLISTED = 1;
const FIRST_KEY = 2;
const CELLS = FIRST_KEY + 8192;
const TICKS = 0;
const SEQUENCE = 1;
const REPO_LENGTH = 2;
const MAX_REPO_LENGTH = 1024;

/**
 * Shows the pulse thread which leases the worker has started, and whose handler is on the stack. The pulses report both as a
 * `WorkProgress`, so that the node can free the other packets of a blocked worker. The thread also warns if the ticks stop.
 *
 * A handler that blocks after an `await` is not identified. That would need async hooks, which slow down every promise of the process.
 */
export class Progress implements SharedProgress {
  readonly cells = new Int32Array(new SharedArrayBuffer(4 * CELLS));
  readonly numbers = new Float64Array(new SharedArrayBuffer(8 * 3));
  readonly repo = new Uint16Array(new SharedArrayBuffer(2 * MAX_REPO_LENGTH));
  private lastRepo = "";
  private readonly free: number[] = [];
  private used = FIRST_KEY;

  constructor(
    readonly group: string,
    readonly timeLimitMs: number,
  ) {}

  /** Shows that the event loop runs. */
  tick(): void {
    this.numbers[TICKS]!++;
  }

  /** Lists a lease as started, and returns its cell. A `cell` other than 0 is reused. While a lease does not fit, pulses report nothing. */
  add(lease: LeaseRef, cell: number): number {
    if (cell === 0) {
      cell = this.free.pop() ?? (this.used < CELLS ? this.used++ : UNLISTED);
      if (cell === UNLISTED) this.cells[UNLISTED]!++;
    }
    if (cell !== UNLISTED) this.cells[cell] = keyOf(lease);
    return cell;
  }

  remove(cell: number): void {
    if (cell === UNLISTED) {
      this.cells[UNLISTED]!--;
    } else {
      this.cells[cell] = 0;
      this.free.push(cell);
    }
  }

  /** Calls a handler, and names the packet and its lease in `cell` as the blocker until the handler returns or awaits. */
  run<Input>(cell: number, { repo, sequence }: { repo: string; sequence: number }, handler: (input: Input) => unknown, input: Input): unknown {
    this.numbers[SEQUENCE] = sequence;
    if (repo !== this.lastRepo) {
      this.lastRepo = repo;
      this.numbers[REPO_LENGTH] = repo.length;
      for (let i = 0; i < repo.length; i++) this.repo[i] = repo.charCodeAt(i);
    }
    this.cells[BLOCKER] = cell === UNLISTED ? 0 : this.cells[cell]!;
    try {
      return handler(input);
    } finally {
      this.cells[BLOCKER] = 0;
    }
  }
}

/** Returns a lease's key, as `WorkProgress` defines it. */
function keyOf({ repo, token }: LeaseRef): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < repo.length; i++) {
    const point = repo.codePointAt(i)!;
    if (point > 0xffff) i++;
    hash = Math.imul(hash ^ point, 16777619);
  }
  return hash ^ token || 1;
}
