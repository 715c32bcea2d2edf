// Fakes that a user's tests have written against 0.5.0. Nothing here runs: the type check fails if a newer type refuses one.
import type { AcrossHandler, BatchHandler, BatchPacket, Client, Content, GroupOptions, Handler, Issuer, Packet, PacketOptions, Result } from "../../src/node.js";

declare const result: Result;

const packet: Packet = {
  repo: "r", baseRepo: "r", content: new Uint8Array(), text: "", sequence: 1, key: "r#1", attempt: 1, leaseToken: 1, id: "", kind: "",
  metadata: {}, priority: "normal", traceparent: "", createdAt: undefined, acceptedAt: new Date(), cost: 1, depth: 0, tenant: "",
  superseded: 0, supersededMetadata: {}, redriveOf: 0, suspect: false, signal: new AbortController().signal,
  output: { write: () => undefined }, setCost: () => undefined, next: (content) => content.length,
};
const inBatch: BatchPacket = { ...packet, done: () => undefined };

type Faked = Pick<Client, "work" | "workBatch" | "workAcross" | "call">;

export const withInferredTypes: Faked = {
  work: async (_, handler) => { await handler(packet); },
  workBatch: async (_, handler) => { await handler([inBatch]); },
  workAcross: async (_, handler) => { await handler([packet]); },
  call: (repo, _, { group }) => Promise.resolve({ ...result, repo, group }),
};

export const withWrittenTypes: Faked = {
  work: async (_: string, handler: Handler) => { await handler(packet); },
  workBatch: async (_: string, handler: BatchHandler) => { await handler([inBatch]); },
  workAcross: async (_: string, handler: AcrossHandler) => { await handler([packet]); },
  call: (repo: string, _: Content, { group }: PacketOptions & GroupOptions) => Promise.resolve({ ...result, repo, group }),
};

/** The libraries for mocks derive an implementation's type in this way. */
export const mocked: (...args: Parameters<Client["work"]>) => unknown = (_, handler) => handler(packet);

export const issuer: Issuer = { name: "", url: "", clientId: "", hasClientSecret: false, keyIds: [] };
