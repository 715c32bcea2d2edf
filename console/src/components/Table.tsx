import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { navigate } from "../routes/location";

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ComponentChildren;
  /** "number" is right-aligned. "name" and "prose" take the spare width. "actions" and "select" hide the column's title. */
  kind?: "number" | "name" | "prose" | "actions" | "select";
  /** If set, this is shown in the table header instead of the title. An example is a link that sorts the table. */
  head?: ComponentChildren;
  sorted?: "ascending" | "descending";
}

interface Props<Row> {
  /** The table's name for screen readers. */
  label: string;
  /** The columns to show. Entries with the value `false` are skipped. */
  columns: (Column<Row> | false)[];
  rows: readonly Row[];
  rowKey: (row: Row, index: number) => string | number;
  current?: (row: Row) => boolean;
  /** The content to show instead of the table if there are no rows. */
  empty?: ComponentChildren;
}

/** A table for one page of rows. On a phone, each row becomes a block with the column titles above the values. */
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
  /** The cursor of this page; empty on the first page. `next` is empty on the last page. */
  cursor: string;
  next: string | undefined;
  /** The number of rows on this page. */
  rows: number;
  link: (cursor: string) => string;
}

/** Pagination links. The API's cursors only go forward, so users return to the previous page with the browser's Back button. */
export function Pager({ cursor, next, rows, link }: PagerProps) {
  // If the list has shrunk and ends before this page, go to the first page. Otherwise the whole list would seem to be empty.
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
