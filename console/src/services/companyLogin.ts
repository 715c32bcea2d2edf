// Signing in at an issuer. The page leaves for the issuer, which sends the browser back to the console with a code.
import { call } from "../api/call";
import { asError } from "../api/errors";
import { Store } from "../lib/store";

/** The tab keeps the state of its own sign-in, and the page to return to. Neither is secret. */
const storageKey = "waystation-sign-in";

/** Why the last sign-in at an issuer has failed. */
export const loginFailure = new Store<Error | undefined>(undefined);

export async function listIssuers(signal: AbortSignal): Promise<string[]> {
  return (await call("ListSignIns", { signal, namespace: "" })).options.map(({ issuer }) => issuer);
}

export async function beginLogin(issuer: string): Promise<void> {
  const { url } = await call("BeginSignIn", { query: { issuer, redirect_uri: location.origin + location.pathname }, namespace: "" });
  sessionStorage.setItem(storageKey, JSON.stringify([new URL(url).searchParams.get("state"), location.hash]));
  location.assign(url);
}

/** Finishes a sign-in, if the URL has an issuer's answer. It must run before the page reads its location and its session. */
export async function finishLogin(): Promise<void> {
  const answer = new URLSearchParams(location.search);
  const state = answer.get("state");
  if (state === null) return;
  const [begun, fragment = ""] = JSON.parse(sessionStorage.getItem(storageKey) ?? "[]") as string[];
  sessionStorage.removeItem(storageKey);
  // Only a fragment is restored, so no link can make the console send the browser elsewhere.
  history.replaceState(null, "", location.pathname + fragment);
  try {
    if (state !== begun) throw new Error("This tab has not begun that sign-in. Sign in again.");
    if (answer.has("error")) throw new Error(`The issuer refuses: ${answer.get("error_description") ?? answer.get("error") ?? ""}`);
    await call("FinishSignIn", { query: { code: answer.get("code") ?? "", state, iss: answer.get("iss") ?? "" }, namespace: "" });
  } catch (thrown) {
    loginFailure.set(asError(thrown));
  }
}
