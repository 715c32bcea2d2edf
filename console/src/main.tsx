import "./styles/tokens.css";
import "./styles/base.css";
import "./styles/frame.css";
import "./styles/components.css";
import "./styles/table.css";
import { render } from "preact";
import { App } from "./app/App";
import { rememberZone } from "./lib/time";
import { followLocation } from "./routes/location";
import { finishLogin } from "./services/companyLogin";

void finishLogin().then(() => {
  followLocation();
  rememberZone();
  render(<App />, document.getElementById("console")!);
});
