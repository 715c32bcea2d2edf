import { away, rejection } from "../api/connection";
import { usePoll } from "../api/usePoll";
import { DialogHost } from "../components/Dialog";
import { Failure, Loading } from "../components/States";
import { ToastHost } from "../components/Toast";
import { useStore } from "../lib/store";
import { place } from "../routes/location";
import { loginFailure } from "../services/companyLogin";
import { checkSession, session } from "../services/session";
import { Frame } from "./Frame";
import { Gate, SignIn } from "./SignIn";

export function App() {
  return (
    <>
      <Screen />
      <DialogHost />
      <ToastHost />
    </>
  );
}

function Screen() {
  const current = useStore(session);
  // Poll faster while the node is unreachable. Do not poll when signed out, because each refused call is written to the audit log.
  const everyMs = useStore(away) ? 2000 : 15_000;
  // A 401 response to any call triggers an immediate session check.
  const failed = useStore(loginFailure);
  const named = useStore(place).query.get("namespace");
  const check = usePoll(
    checkSession,
    [useStore(rejection), current?.viewer?.per_namespace ? named : null],
    current?.viewer ? everyMs : current?.renewing ? 5000 : Infinity,
  );
  if (!current) return <Gate title="Connecting">{check.error ? <Failure error={check.error} retry={check.refresh} /> : <Loading />}</Gate>;
  if (!current.viewer || (failed && !current.viewer.key)) return <SignIn notice={current.viewer ? undefined : current.notice} />;
  const { key, namespace, operations, repos, groups } = current.viewer;
  // Changing `key` remounts the frame. So when the viewer's rights change, data that was loaded with the old rights disappears.
  return <Frame key={JSON.stringify([key, namespace, operations, repos, groups])} viewer={current.viewer} />;
}
