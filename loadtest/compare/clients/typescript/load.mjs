// The load that every contestant gets: it makes the packets, checks their arrival and keeps the time.
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { performance } from "node:perf_hooks";
import process from "node:process";

function now() {
  const { user, system } = process.cpuUsage();
  return { wall: performance.now() / 1e3, cpu: (user + system) / 1e6 };
}

/** Each packet starts with a number. Repository r gets the numbers r, r + repos, r + 2 * repos and so on. */
export class Load {
  sent = 0;
  handled = 0;
  #bodies;
  #expected;
  #sweeps;
  #limit;
  #began;

  constructor(job) {
    this.job = job;
    this.#bodies = Array.from({ length: job.repos }, () => randomBytes(job.size));
    this.#expected = Array.from({ length: job.repos }, (_, repo) => repo);
    this.#sweeps = new Array(job.streams).fill(0);
  }

  /** Starts the clock, and allows count more packets. */
  begin(count = 0) {
    this.#limit = this.sent + count;
    this.#began = now();
  }

  /** Stops the clock. A contestant calls this before it closes its connection. */
  end() {
    const { wall, cpu } = now();
    this.took = { wall: wall - this.#began.wall, cpu: cpu - this.#began.cpu };
  }

  /** Yields the repository and content of a stream's packets, until the count or the time is reached. */
  *packets(stream = 0) {
    const { repos, streams, seconds } = this.job;
    do {
      const first = this.#sweeps[stream]++ * repos;
      this.sent += repos / streams;
      for (let repo = stream; repo < repos; repo += streams) {
        const content = Buffer.from(this.#bodies[repo]);
        content.writeUInt32BE(first + repo);
        yield { repo, content };
      }
    } while (this.sent < this.#limit && now().wall - this.#began.wall < seconds);
  }

  sentTo(stream) {
    return (this.#sweeps[stream] * this.job.repos) / this.job.streams;
  }

  /** Checks that a packet is its repository's next one. Returns whether it was the last of all. */
  handle(content) {
    const number = (content[0] << 24) | (content[1] << 16) | (content[2] << 8) | content[3];
    const repo = number % this.job.repos;
    if (number !== this.#expected[repo] || content.length !== this.job.size) {
      process.stderr.write(`got packet ${number} of ${content.length} bytes, expected packet ${this.#expected[repo]}\n`);
      process.exit(1);
    }
    this.#expected[repo] += this.job.repos;
    return ++this.handled === this.sent;
  }

  /** Checks that each repository's stored counter equals the number of its packets. */
  async checkCounters(read) {
    this.handled = 0;
    for (let repo = 0; repo < this.job.repos; repo++) {
      const counter = await read(repo);
      if (counter !== this.#sweeps[0]) throw new Error(`repository ${repo} has counted ${counter} of ${this.#sweeps[0]} packets`);
      this.handled += counter;
    }
  }
}

/**
 * Calls send(packet, done) for each packet, with at most a window of them waiting for done. It refills the window
 * when a quarter is free, so that the writes are not tiny.
 */
export function pipeline(load, send) {
  const { window } = load.job;
  const packets = load.packets();
  let open = 0;
  return new Promise((resolve, reject) => {
    const fill = () => {
      for (let next; open < window && !(next = packets.next()).done; open++) send(next.value, done);
      if (open === 0) resolve();
    };
    const done = (error) => {
      if (error) reject(error);
      else if (--open <= window * 0.75) fill();
    };
    fill();
  });
}
