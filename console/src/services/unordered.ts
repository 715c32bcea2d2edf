import { call } from "../api/call";
import { can, unorderedSuffix } from "./session";

const maxRemembered = 2000;

/** The ids by long name. A long name is a hash of the id, so an entry is never outdated, and fits every namespace. */
const ids = new Map<string, string>();

/** Returns the name under which the sender sent a packet. */
export const sentName = (repo: string) => repo.replace(unorderedSuffix, "");

/** Returns the name that people read and type: NAME#ID for an unordered packet. */
export function shownName(repo: string, id = ids.get(repo)): string {
  if (!unorderedSuffix.test(repo)) return repo;
  return id ? `${sentName(repo)}#${id}` : `${sentName(repo)} (unordered)`;
}

let lastLookup: Promise<unknown> = Promise.resolve();

/** Learns an unordered packet's id, if the viewer may read it. Lookups run one at a time, so that a long list does not delay other calls. */
export function learnId(repo: string, namespace: string | undefined, signal: AbortSignal): Promise<unknown> {
  const lookUp = async () => {
    if (ids.has(repo) || signal.aborted) return;
    const { packet_id } = await call("GetRepository", { path: { repo }, query: { id_only: true }, namespace, signal });
    if (ids.size >= maxRemembered) ids.delete(ids.keys().next().value!);
    if (packet_id) ids.set(repo, packet_id);
  };
  if (can("LookupPacket", { repo })) lastLookup = lastLookup.then(lookUp).catch(() => undefined); // the name is then shown without the id
  return lastLookup;
}
