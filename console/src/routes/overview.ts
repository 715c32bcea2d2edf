import { flag, Route } from "./route";

/** If `all` is set, the page lists every finding instead of only the worst few. */
export const overviewRoute = new Route("/", { all: flag });
