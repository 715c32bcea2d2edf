import { call } from "../api/call";
import { can, unorderedSuffix } from "./session";

const maxRemembered = 2000;

/** The ids by long name. A long name is a hash of the id, so an entry is never outdated, and fits every namespace. */
const ids = new Map<string, string>();

/** Returns the name under which the sender sent a packet. */
export const sentName = (repo: string) => repo.replace(unorderedSuffix, "");

/** Returns the name to use in a command: NAME#ID for an unordered packet, or its long name if the id is unknown. */
export function typedName(repo: string, id = ids.get(repo)): string {
  return id && unorderedSuffix.test(repo) ? `${sentName(repo)}#${id}` : repo;
}

/** Returns the name that people read. It differs from `typedName` only if an unordered packet's id is unknown. */
export function shownName(repo: string, id = ids.get(repo)): string {
  return id ? typedName(repo, id) : repo.replace(unorderedSuffix, " (unordered)");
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
