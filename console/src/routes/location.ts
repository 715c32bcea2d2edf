// The page's place is in the URL's fragment, such as #/groups/ci?namespace=shop. So the node needs no route for it.
import { Store } from "../lib/store";

export interface Place {
  /** The path's segments, decoded. */
  segments: string[];
  query: URLSearchParams;
  /** The page has adjusted its own link, and the user has not left it. */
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
    // Somebody typed a name with a percent sign.
    return segment;
  }
}

export const place = new Store(parsePlace(""));

/** Keeps place equal to the address bar. */
export function followLocation(): void {
  const read = () => place.set(parsePlace(location.hash));
  addEventListener("hashchange", read);
  read();
}

/** The namespace of a link that names none: that of the viewer's key, or else default. */
export const homeNamespace = new Store("");

export function currentNamespace(): string {
  return place.value.query.get("namespace") || homeNamespace.value;
}

/** Goes to a link. With replace, the Back button skips the current place: use it while the user types. */
export function navigate(link: string, { replace = false } = {}): void {
  if (replace) history.replaceState(null, "", link);
  else history.pushState(null, "", link);
  place.set({ ...parsePlace(link), replaced: replace });
}

/** Returns the link to the same section and tab in another namespace. Names and cursors do not carry over. */
export function inNamespace({ segments: [section = ""], query }: Place, namespace: string): string {
  const tab = section === "access" && query.get("tab");
  return `#/${section === "repos" ? "groups" : section}?${new URLSearchParams({ ...(tab && { tab }), namespace }).toString()}`;
}
