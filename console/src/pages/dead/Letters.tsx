import { useState } from "preact/hooks";
import { call } from "../../api/call";
import { useSteps } from "../../api/useSteps";
import { Badge } from "../../components/Figures";
import { Card } from "../../components/Page";
import { Progress } from "../../components/Progress";
import { RepoName } from "../../components/RepoName";
import { Pager, Table } from "../../components/Table";
import { Text } from "../../components/Text";
import { Time } from "../../components/Time";
import { visible } from "../../lib/visible";
import { deadRoute } from "../../routes/dead";
import { repositoryRoute } from "../../routes/repository";
import type { DeadLetter, Filter } from "../../services/dead";
import { unorderedSuffix } from "../../services/session";
import { shownName } from "../../services/unordered";
import { DeadButton } from "./DeadActions";

const lettersOnPage = 50;

/** Shows one page of dead letters. If they are filtered by error text, filling the page may take several requests. */
export function Letters({ group, filter, cursor }: { group: string; filter: Filter; cursor: string }) {
  const steps = useSteps(
    { rows: [] as DeadLetter[], next: cursor },
    async ({ rows, next }, _, signal) => {
      const query = { ...filter, cursor: next, limit: lettersOnPage - rows.length };
      const page = await call("ListDeadLetters", { path: { group }, query, signal });
      const all = [...rows, ...page.dead];
      return [{ rows: all, next: page.cursor }, all.length < lettersOnPage ? page.cursor : ""];
    },
    [],
  );
  const { rows, next } = steps.value;
  const [letters, setLetters] = useState<DeadLetter[]>([]);
  const toggle = (row: DeadLetter) => setLetters(rows.filter((one) => letters.includes(one) !== (one === row)));
  const all = letters.length > 0 && letters.length === rows.length;
  const actions = (["export", "discard", "redrive"] as const).map((action) => (
    <DeadButton
      action={action}
      group={group}
      scope={{ letters }}
      disabled={letters.length === 0}
      object={`${letters.length || ""} selected`.trim()}
    />
  ));
  return (
    <Card title="Dead letters" actions={actions}>
      <Table
        label="Dead letters"
        rows={rows}
        rowKey={(_, index) => index}
        current={(row) => letters.includes(row)}
        columns={[
          {
            title: "Select",
            kind: "select",
            head: <input type="checkbox" aria-label="Select all on this page" checked={all} onChange={() => setLetters(all ? [] : rows)} />,
            cell: (row) => (
              <input
                type="checkbox"
                aria-label={`Select packet ${row.sequence} of ${visible(shownName(row.repo_id, row.packet_id))}`}
                checked={letters.includes(row)}
                onChange={() => toggle(row)}
              />
            ),
          },
          {
            title: "Packet",
            kind: "name",
            cell: ({ repo_id, sequence, packet_id }) => (
              <>
                <a href={repositoryRoute.link({ repo: repo_id, group, packet: sequence })}>
                  <RepoName repo={repo_id} id={packet_id} sequence={sequence} />
                </a>
                {!unorderedSuffix.test(repo_id) && (
                  <p class="hint">
                    <Text>{packet_id}</Text>
                  </p>
                )}
              </>
            ),
          },
          {
            title: "Last error",
            kind: "prose",
            cell: ({ last_error, worker }) => (
              <>
                <span class="error-text">
                  <Text mono multiline>
                    {last_error || "–"}
                  </Text>
                </span>
                <p class="hint">{worker && <Text>{`at ${worker}`}</Text>}</p>
              </>
            ),
          },
          { title: "Reason", cell: ({ reason }) => <Badge>{reason}</Badge> },
          { title: "Attempts", kind: "number", cell: ({ attempts }) => attempts },
          { title: "Given up", kind: "number", cell: ({ at }) => <Time at={at} /> },
        ]}
      />
      {steps.state === "finished" ? (
        <Pager cursor={cursor} next={next} rows={rows.length} link={(to) => deadRoute.with({ cursor: to })} />
      ) : (
        <Progress steps={steps}>Looking for more</Progress>
      )}
    </Card>
  );
}
