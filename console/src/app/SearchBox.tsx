import { useEffect, useRef } from "preact/hooks";
import { Icon } from "../components/Icon";
import { navigate } from "../routes/location";
import { searchRoute } from "../routes/search";

/** A search field that opens the Search page. Pressing / or Ctrl-K focuses it. */
export function SearchBox() {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const typing = event.target instanceof Element && event.target.matches("input:not([type=checkbox]), textarea, select");
      const wanted = event.ctrlKey || event.metaKey ? event.key === "k" : event.key === "/" && !typing;
      if (!wanted || document.querySelector("dialog[open]")) return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);

  function submit(event: Event) {
    event.preventDefault();
    navigate(searchRoute.link({ q: input.current!.value }));
    input.current!.value = "";
    document.querySelector("main")?.focus();
  }

  return (
    <form class="search" role="search" aria-label="Quick search" onSubmit={submit}>
      <Icon name="search" />
      <input
        ref={input}
        type="search"
        aria-label="Quick search"
        aria-keyshortcuts="/ Control+K"
        placeholder="Tenant, repository or packet id"
        spellcheck={false}
        autocapitalize="off"
      />
      <kbd aria-hidden="true">/</kbd>
    </form>
  );
}
