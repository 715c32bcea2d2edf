import { useEffect } from "preact/hooks";
import { Store, useStore } from "../lib/store";
import { Icon } from "./Icon";
import { Text } from "./Text";

const latest = new Store<{ message: string } | undefined>(undefined);

/** Shows a success message for a few seconds. */
export function toast(message: string): void {
  latest.set({ message });
}

export function ToastHost() {
  const shown = useStore(latest);
  useEffect(() => {
    const timer = setTimeout(() => latest.set(undefined), 6000);
    return () => clearTimeout(timer);
  }, [shown]);
  return (
    <div class="toasts" role="status">
      {shown && (
        <div class="toast">
          <Icon name="check" />
          <Text>{shown.message}</Text>
        </div>
      )}
    </div>
  );
}
