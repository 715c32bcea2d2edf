import { flag, oneOf, Route, text } from "./route";

/** `q` filters the tab's list. `cluster` shows the keys or the audit of the whole cluster instead of one namespace. */
export const accessRoute = new Route("/access", {
  tab: oneOf("namespaces", "limits", "keys", "schedules", "audit"),
  q: text,
  cluster: flag,
  cursor: text,
});
