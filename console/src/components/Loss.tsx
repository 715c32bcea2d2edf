import { call } from "../api/call";
import { useOnce } from "../api/usePoll";
import { Loaded } from "./States";

/** Counts what the deletion of a group would destroy, or without a group that of the namespace. */
export function DeletionLoss({ group, namespace }: { group?: string; namespace?: string }) {
  const counted = useOnce((signal) => call("CountLoss", { query: { group }, namespace, signal }), [group, namespace]);
  return (
    <Loaded poll={counted}>{({ text }) => <p>{text ? <b>This will {text}.</b> : "It has no packets, dead letters or states."}</p>}</Loaded>
  );
}
