import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { navigate } from "../routes/location";

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ComponentChildren;
  /** A number is aligned right. A name or prose takes the spare width. Actions and select have no visible title. */
  kind?: "number" | "name" | "prose" | "actions" | "select";
  /** Replaces the title in the head, for example with a link that sorts. */
  head?: ComponentChildren;
  sorted?: "ascending" | "descending";
}

interface Props<Row> {
  /** The table's name for screen readers. */
  label: string;
  /** An entry that is false is left out. */
  columns: (Column<Row> | false)[];
  rows: readonly Row[];
  rowKey: (row: Row, index: number) => string | number;
  current?: (row: Row) => boolean;
  /** Replaces a table without rows. */
  empty?: ComponentChildren;
}

/** On a phone each row becomes a block, with the titles above its values. Give it one page of rows, not all. */
export function Table<Row>({ label, columns, rows, rowKey, current, empty }: Props<Row>) {
  if (rows.length === 0 && empty) return <>{empty}</>;
  const shown = columns.filter((column) => column !== false);
  const untitled = (column: Column<Row>) => column.kind === "actions" || column.kind === "select";
  return (
    <div class="table" tabIndex={0} role="group" aria-label={label}>
      <table aria-label={label}>
        <thead>
          <tr>
            {shown.map((column) => (
              <th scope="col" class={column.kind} aria-sort={column.sorted}>
                {column.head ?? (untitled(column) ? <span class="unseen">{column.title}</span> : column.title)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, index) => (
            <tr key={rowKey(row, index)} aria-current={current?.(row) ? "true" : undefined}>
              {shown.map((column) => (
                <td class={column.kind} data-title={untitled(column) ? undefined : column.title}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface PagerProps {
  /** The cursor of this page, and that of the next. Each is empty at its end of the list. */
  cursor: string;
  next: string | undefined;
  /** The number of rows on this page. */
  rows: number;
  link: (cursor: string) => string;
}

/** The API's cursors only lead forward. The browser's Back button leads to the previous page. */
export function Pager({ cursor, next, rows, link }: PagerProps) {
  // A list can shrink until it ends before this page. Showing the empty page would suggest that the whole list is empty.
  const pastTheEnd = Boolean(cursor) && !next && rows === 0;
  useEffect(() => {
    if (pastTheEnd) navigate(link(""), { replace: true });
  }, [pastTheEnd]);
  if (!cursor && !next) return null;
  return (
    <div class="pager">
      {cursor && (
        <a class="button" href={link("")}>
          First page
        </a>
      )}
      {next && (
        <a class="button" href={link(next)}>
          Next page
        </a>
      )}
    </div>
  );
}
