import assert from "node:assert/strict";
import { test } from "node:test";
import { changesOf, groupSettings, textOf } from "./settings";

test("only the changed weights are sent, as numbers, and a removed weight is 0", () => {
  const group = { tenant_weight: { "Acme, Inc.": 3, "a=b,c": 4, gone: 2, raised: 5 } };
  const setting = groupSettings.find(({ name }) => name === "tenant_weight")!;
  assert.equal(textOf(setting, group), "Acme, Inc.=3,a=b,c=4,gone=2,raised=5");
  const change = (text: string) => changesOf(groupSettings, group, { tenant_weight: text }, 0);
  assert.deepEqual(change("Acme, Inc.=7,a=b,c=4, raised = 6, new=1000"), {
    body: { tenant_weight: { "Acme, Inc.": 7, gone: 0, raised: 6, new: 1000 } },
    flags: { "tenant-weight": ["gone=0", "Acme, Inc.=7", "raised=6", "new=1000"] },
  });
  // The node must refuse a missing weight. As the number 0, it would remove the entry.
  assert.deepEqual(change("Acme, Inc.=3,a=b,c=4,gone=2,raised=").body, { tenant_weight: { raised: "" } });
});
