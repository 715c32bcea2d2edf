// The current location is kept in the URL's fragment, such as #/groups/ci?namespace=shop, so the node needs no route per page.
import { Store } from "../lib/store";

export interface Place {
  /** The path's segments, decoded. */
  segments: string[];
  query: URLSearchParams;
  /** True if the page has replaced its own URL, and false if the user has navigated. */
  replaced?: boolean;
}

export function parsePlace(fragment: string): Place {
  const [, path = "", query = ""] = /^#?([^?]*)\??(.*)$/s.exec(fragment) ?? [];
  return { segments: path.split("/").filter(Boolean).map(decode), query: new URLSearchParams(query) };
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    // Keep a segment that cannot be decoded, such as a typed name with a percent sign.
    return segment;
  }
}

export const place = new Store(parsePlace(""));

/** Parses the URL's fragment into the shared store, now and whenever it changes. */
export function followLocation(): void {
  const read = () => place.set(parsePlace(location.hash));
  addEventListener("hashchange", read);
  read();
}

/** The namespace that is used if a link names no namespace. It is the namespace of the viewer's key, or "default". */
export const homeNamespace = new Store("");

export function currentNamespace(): string {
  return place.value.query.get("namespace") || homeNamespace.value;
}

/** Navigates to a link. If `replace` is set, no entry is added to the browser's history. This is useful while the user types. */
export function navigate(link: string, { replace = false } = {}): void {
  if (replace) history.replaceState(null, "", link);
  else history.pushState(null, "", link);
  place.set({ ...parsePlace(link), replaced: replace });
}

/** Returns the link to the same section and tab in another namespace. All other parameters of the current link are dropped. */
export function inNamespace({ segments: [section = ""], query }: Place, namespace: string): string {
  const tab = section === "access" && query.get("tab");
  return `#/${section === "repos" ? "groups" : section}?${new URLSearchParams({ ...(tab && { tab }), namespace }).toString()}`;
}
