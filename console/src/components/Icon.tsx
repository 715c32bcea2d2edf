// Each icon is a path on a grid of 16 by 16.
const paths = {
  overview: "M1.5 8.5h3l2-5.5 3 10 2-4.5h3",
  groups: "M8 2l6 3-6 3-6-3zM2 8.2l6 3 6-3M2 11.2l6 3 6-3",
  dead: "M2 9l1.8-6h8.4L14 9v4H2zM2 9h3.5l1 1.7h3l1-1.7H14",
  cluster: "M2 2.5h12v4.5H2zM2 9h12v4.5H2zM4.5 4.75h.01M4.5 11.25h.01",
  access: "M8 1.8l5.2 1.9v4c0 3.2-2.2 5.3-5.2 6.5-3-1.2-5.2-3.3-5.2-6.5v-4zM8 6.5v2.7",
  search: "M7 2.5a4.5 4.5 0 100 9 4.5 4.5 0 000-9zM10.5 10.5L14 14",
  check: "M3 8.5l3.2 3.2L13 4.8",
  alert: "M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5h.01",
  info: "M8 1.8a6.2 6.2 0 100 12.4A6.2 6.2 0 008 1.8zM8 7.5V11M8 5.2h.01",
  down: "M4 6l4 4 4-4",
  right: "M6 4l4 4-4 4",
  close: "M4 4l8 8M12 4l-8 8",
  copy: "M5.5 5.5h8v8h-8zM10.5 3.5v-1h-8v8h1",
  plus: "M8 3v10M3 8h10",
};

export type IconName = keyof typeof paths;

/** A decorative icon. The text beside it must be understandable without the icon. */
export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}
