import { Route, text } from "./route";

/** `node` selects the node whose row is highlighted. `from` is the index of the first listed partition. */
export const clusterRoute = new Route("/cluster", { node: text, from: text });
