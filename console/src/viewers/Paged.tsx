import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { count } from "../lib/format";

interface Props {
  label: string;
  pages: number;
  /** If true, the view stays at the end while the content grows, until the user moves away from the end. */
  follow?: boolean;
  /** Renders the page that has the given number. The first page is number 0. */
  children: (page: number) => ComponentChildren;
}

/** A box that shows one page of a long content. */
export function Paged({ label, pages, follow, children }: Props) {
  const [chosen, setChosen] = useState<number>();
  const page = Math.min(chosen ?? (follow ? pages : 0), pages - 1);
  const [typed, setTyped] = useState<string>(); // a refresh of the page must not replace a number that is not confirmed yet
  const box = useRef<HTMLDivElement>(null);
  const atEnd = useRef(true);
  useLayoutEffect(() => box.current!.scrollTo(0, 0), [chosen]);
  useLayoutEffect(() => {
    if (follow && chosen === undefined && atEnd.current) box.current!.scrollTo(0, box.current!.scrollHeight);
  });

  const go = (to: number) => {
    setTyped(undefined);
    setChosen(follow && to >= pages - 1 ? undefined : Math.max(0, Math.min(Math.floor(to) || 0, pages - 1)));
  };
  const onScroll = () => {
    const { scrollTop, clientHeight, scrollHeight } = box.current!;
    atEnd.current = scrollTop + clientHeight > scrollHeight - 8;
  };
  return (
    <>
      <div class="viewer" ref={box} role="group" aria-label={label} tabIndex={0} onScroll={onScroll}>
        {children(page)}
      </div>
      {pages > 1 && (
        <div class="row viewer-pages">
          <button type="button" disabled={page === 0} onClick={() => go(page - 1)}>
            Previous
          </button>
          <label>
            Page{" "}
            <input
              type="number"
              min={1}
              max={pages}
              value={typed ?? page + 1}
              onInput={(e) => setTyped(e.currentTarget.value)}
              onChange={(e) => go(e.currentTarget.valueAsNumber - 1)}
            />{" "}
            of {count(pages)}
          </label>
          <button type="button" disabled={page === pages - 1} onClick={() => go(page + 1)}>
            Next
          </button>
        </div>
      )}
    </>
  );
}
