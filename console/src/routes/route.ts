import { navigate, place, type Place } from "./location";

/** Parses one parameter of a link. For an absent parameter the function receives null, and must return the default. */
export type Parameter<T> = (text: string | null) => T;

export const text: Parameter<string> = (value) => value ?? "";
export const flag: Parameter<boolean> = (value) => value === "true";

/** Returns a parser for a parameter that must be one of the given choices. The first choice is the default. */
export function oneOf<const T extends string>(...choices: [T, ...T[]]): Parameter<T> {
  return (value) => choices.find((choice) => choice === value) ?? choices[0];
}

type Value = string | number | boolean;

/** Builds and parses the links to one page. P is the type of the links' parameters. */
export class Route<P extends Record<string, Value>> {
  readonly #pattern: string[];

  /** In the pattern, a segment such as :group is a path parameter. All other parameters go into the query. */
  constructor(
    pattern: string,
    private readonly schema: { [K in keyof P]: Parameter<P[K]> },
  ) {
    this.#pattern = pattern.split("/").filter(Boolean);
  }

  /** Parses the parameters from a location. Returns undefined if the location belongs to another page. */
  match({ segments, query }: Place): P | undefined {
    const pattern = this.#pattern;
    if (segments.length !== pattern.length || pattern.some((part, i) => !part.startsWith(":") && part !== segments[i])) return undefined;
    const entries = Object.entries<Parameter<Value>>(this.schema).map(([name, read]) => [
      name,
      read(segments[pattern.indexOf(`:${name}`)] ?? query.get(name)),
    ]);
    return Object.fromEntries(entries) as P;
  }

  /** Returns an href, omitting parameters that have their default value. The namespace defaults to the current namespace. */
  link(params: Partial<P> = {}, namespace = place.value.query.get("namespace") ?? ""): string {
    const query = new URLSearchParams();
    const path = [...this.#pattern];
    for (const [name, read] of Object.entries<Parameter<Value>>(this.schema)) {
      const value = params[name] ?? read(null);
      const index = this.#pattern.indexOf(`:${name}`);
      if (index >= 0) path[index] = encodeURIComponent(value);
      else if (value !== read(null)) query.set(name, String(value));
    }
    if (namespace) query.set("namespace", namespace);
    return `#/${path.join("/")}${query.size > 0 ? "?" : ""}${query.toString()}`;
  }

  /** Returns a link to the current location, in which the given parameters are replaced. */
  with(changes: Partial<P>): string {
    return this.link({ ...this.match(place.value), ...changes });
  }

  /** Changes some parameters of the current URL, without adding an entry to the browser's history. */
  set(changes: Partial<P>): void {
    navigate(this.with(changes), { replace: true });
  }
}

/** The props of a route's page: `function GroupPage({ group }: Params<typeof groupRoute>)`. */
export type Params<R> = R extends Route<infer P> ? P : never;
