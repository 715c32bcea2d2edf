import { call, type CallName, type Schemas } from "../api/call";
import { rejection } from "../api/connection";
import { hasCode } from "../api/errors";
import { routes } from "../api/generated/routes";
import { matchesPatterns } from "../lib/patterns";
import { Store } from "../lib/store";
import { homeNamespace, place } from "../routes/location";
import { loginFailure } from "./companyLogin";

export type Viewer = Schemas["ConsoleSession"];

/** `viewer` is undefined if the user must sign in. If an earlier console session has ended, `ended` gives the reason. */
export type Session = { viewer: Viewer } | { viewer?: undefined; ended?: string };

/** The current console session. It is undefined until the node has answered. */
export const session = new Store<Session | undefined>(undefined);

function accept(viewer: Viewer): void {
  homeNamespace.set(viewer.namespace || "default");
  rejection.set("");
  if (viewer.key) loginFailure.set(undefined);
  session.set({ viewer });
}

/** A token's rules can differ between namespaces, so its rights are read again for the namespace of the page. */
async function readViewer(signal: AbortSignal): Promise<Viewer> {
  const first = await call("GetConsoleSession", { signal, namespace: "" });
  const namespace = place.value.query.get("namespace") || homeNamespace.value;
  if (!first.per_namespace || !namespace || namespace === first.namespace) return first;
  return call("GetConsoleSession", { signal, namespace }).catch((error: unknown) => {
    if (hasCode(error, "PERMISSION_DENIED")) return first;
    throw error;
  });
}

export async function checkSession(signal: AbortSignal): Promise<void> {
  const before = session.value;
  try {
    const viewer = await readViewer(signal);
    // The answer is outdated if the viewer has signed in or out meanwhile.
    if (session.value === before) accept(viewer);
  } catch (error) {
    if (!hasCode(error, "UNAUTHENTICATED")) throw error;
    if (session.value === before) session.set(before?.viewer ? { ended: rejection.value || error.message } : (before ?? {}));
  }
}

/** Exchanges a key for a session cookie. The page does not keep the key. */
export async function signIn(key: string): Promise<void> {
  await call("SignIn", { headers: { Authorization: `Bearer ${key}` }, namespace: "" });
  // Read the session back, to check that the browser has stored the cookie.
  const viewer = await call("GetConsoleSession", { namespace: "" }).catch((error: unknown) => {
    if (!hasCode(error, "UNAUTHENTICATED")) throw error;
  });
  if (!viewer?.key) throw new Error("The key is valid, but the browser did not send the cookie back. Allow cookies for this address.");
  accept(viewer);
}

export async function signOut(): Promise<void> {
  await call("SignOut", { namespace: "" });
  session.set({});
}

/** Returns the current viewer. Pages render only while a viewer exists, and are remounted when the viewer's rights change. */
export function viewer(): Viewer | undefined {
  return session.value?.viewer;
}

/** Matches the suffix of an unordered packet's repository. A key's patterns apply to the name without this suffix. */
export const unorderedSuffix = /~unordered-[0-9a-f]{32}$/;

/** Reports whether the viewer may make a call. `name` is the call's name in docs/openapi.json. The node also checks each call itself. */
export function can(name: CallName, { repo, group }: { repo?: string; group?: string } = {}): boolean {
  const me = viewer();
  if (!me?.operations.includes(name)) return false;
  const { permission } = routes[name];
  const reaches = (needed: string) => {
    if (needed === "work") return group === undefined || matchesPatterns(me.groups, group);
    if (needed === "read" || needed === "publish")
      return repo === undefined || matchesPatterns(me.repos, repo.replace(unorderedSuffix, ""));
    return true;
  };
  const alternatives = permission.split(" or ");
  return alternatives.some((needed) => (alternatives.length === 1 || me.allow.includes(needed)) && reaches(needed));
}
