import { Route, text } from "./route";

/** The parameters from `repo` through `until` are passed to the API as the dead-letter filter. */
export const deadRoute = new Route("/dead", {
  /** Filters the list of groups that is shown while no group is selected. */
  q: text,
  group: text,
  repo: text,
  reason: text,
  error_group: text,
  error_text: text,
  since: text,
  until: text,
  cursor: text,
});
