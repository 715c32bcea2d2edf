import { useState } from "preact/hooks";
import { usePoll } from "../api/usePoll";
import { closeDialog, Dialog, openDialog } from "../components/Dialog";
import { Filter } from "../components/Fields";
import { Icon } from "../components/Icon";
import { Empty, Loaded } from "../components/States";
import { Text } from "../components/Text";
import { currentNamespace, homeNamespace, inNamespace, place } from "../routes/location";
import { listNamespaces } from "../services/namespaces";

/** Set `fixed` if the viewer's key is limited to one namespace. The picker then appears only if the URL names another namespace. */
export function NamespacePicker({ fixed }: { fixed: boolean }) {
  const name = (
    <>
      <span class="muted">Namespace</span> <Text cut>{currentNamespace()}</Text>
    </>
  );
  if (fixed && currentNamespace() === homeNamespace.value) return <p class="namespace">{name}</p>;
  return (
    <button type="button" class="namespace" aria-haspopup="dialog" onClick={() => openDialog(<Chooser />)}>
      {name}
      <Icon name="down" />
    </button>
  );
}

const shown = 8;

function Chooser() {
  const [prefix, setPrefix] = useState("");
  const found = usePoll((signal) => listNamespaces({ prefix: prefix.trim().toLowerCase(), limit: shown }, signal), [prefix], Infinity);

  function moveFocus(event: KeyboardEvent & { currentTarget: HTMLElement }) {
    const stops = [...event.currentTarget.querySelectorAll<HTMLElement>("input, a")];
    const at = stops.indexOf(event.target as HTMLElement);
    const step = event.key === "ArrowUp" ? -1 : event.key === "ArrowDown" || (event.key === "Enter" && at === 0) ? 1 : 0;
    if (step === 0) return;
    event.preventDefault();
    stops[at + step]?.focus();
  }

  return (
    <Dialog title="Choose a namespace">
      <div class="stack chooser" onKeyDown={moveFocus}>
        <Filter label="Name begins with" value={prefix} onChange={setPrefix} />
        <Loaded poll={found}>
          {({ namespaces, cursor }) => (
            <>
              {namespaces.length === 0 && <Empty title="No namespace begins with that" />}
              {namespaces.map(({ name }) => (
                <a key={name} href={inNamespace(place.value, name)} onClick={closeDialog}>
                  <Text cut>{name}</Text>
                  {name === currentNamespace() && <Icon name="check" />}
                </a>
              ))}
              {cursor && <p class="hint">There are more. Type to narrow the list.</p>}
            </>
          )}
        </Loaded>
      </div>
    </Dialog>
  );
}
