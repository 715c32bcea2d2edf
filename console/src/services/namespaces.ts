import { call, type Body, type Query, type Schemas } from "../api/call";

export type Namespace = Schemas["Namespace"];
export type NamespaceUse = Schemas["GetNamespaceResponse"];

// These calls send no namespace, because they need none and the page's namespace may not exist.
const namespace = "";

export function listNamespaces(query: Query<"ListNamespaces">, signal: AbortSignal) {
  return call("ListNamespaces", { query, signal, namespace });
}

export function getNamespace(name: string, signal: AbortSignal) {
  return call("GetNamespace", { path: { name }, signal, namespace });
}

export function createNamespace(body: Body<"CreateNamespace">) {
  return call("CreateNamespace", { body, namespace });
}

export function updateNamespace(name: string, body: Body<"UpdateNamespace">) {
  return call("UpdateNamespace", { path: { name }, body, namespace });
}

export function deleteNamespace(name: string) {
  return call("DeleteNamespace", { path: { name }, namespace });
}
