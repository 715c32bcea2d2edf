// The App component renders all dialogs, so that a dialog stays open when a poll removes the table row that opened it.
import type { ComponentChildren, VNode } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";
import { Store, useStore } from "../lib/store";
import { place } from "../routes/location";
import { Icon } from "./Icon";

const opened = new Store<VNode | undefined>(undefined);

/** Shows a dialog until it is closed or the user follows a link. The component's root must be a Dialog or an ActionDialog. */
export function openDialog(dialog: VNode): void {
  opened.set(dialog);
}

export function closeDialog(): void {
  opened.set(undefined);
}

let precious = false;

/** Closes the dialog when its page disappears. A dialog that shows a new secret stays open, even if the console session has ended. */
export function dismissDialog(): void {
  if (!precious) closeDialog();
}

function dismissIfLeft(): void {
  if (!place.value.replaced) dismissDialog();
}

export function DialogHost() {
  useLayoutEffect(() => place.subscribe(dismissIfLeft), []);
  return useStore(opened) ?? null;
}

interface Props {
  title: ComponentChildren;
  /** While this is true, the dialog stays open, so that the user sees the outcome of a running call. */
  busy?: boolean;
  /** If true, the dialog never closes automatically. Set it if the dialog shows something that cannot be loaded again. */
  keep?: boolean;
  children: ComponentChildren;
}

export function Dialog({ title, busy = false, keep = false, children }: Props) {
  precious = busy || keep;
  const id = useId();
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    const dialog = element.current!;
    dialog.showModal();
    return () => {
      dialog.close();
      (opener?.isConnected ? opener : document.querySelector("main"))?.focus({ preventScroll: true });
    };
  }, []);
  const onCancel = (event: Event) => {
    if (busy && event.cancelable) event.preventDefault();
    else closeDialog();
  };
  return (
    <dialog ref={element} aria-labelledby={id} onCancel={onCancel}>
      <h2 id={id}>{title}</h2>
      {children}
      <button type="button" class="quiet dialog-close" aria-label="Close" disabled={busy} onClick={closeDialog}>
        <Icon name="close" />
      </button>
    </dialog>
  );
}
