// Writes src/api/generated from docs/openapi.json. It does nothing if that folder is up to date.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const root = join(import.meta.dirname, "..");
const out = join(root, "src/api/generated");
const source = readFileSync(join(root, "../docs/openapi.json"), "utf8");
const hash = createHash("sha256").update(source);
for (const input of [import.meta.filename, join(root, "package-lock.json")]) hash.update(readFileSync(input));
const digest = hash.digest("hex");
const stamp = join(out, "stamp");

/** Returns the method, path and permission of each call, by its name. The session's cookie is only sent below /v1. */
function routes(spec) {
  const entries = Object.entries(spec.paths)
    .filter(([path]) => path.startsWith("/v1/"))
    .flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, call]) => [
        call.operationId,
        { method: method.toUpperCase(), path, permission: call["x-permission"] },
      ]),
    );
  return Object.fromEntries(entries);
}

/** Returns the settings of a request body that have a flag. The others are part of these, or have a button of their own. */
function settings(body) {
  return Object.entries(body.properties).flatMap(([name, { type, format, additionalProperties, "x-setting": x }]) =>
    x?.flag ? { ...x, name, kind: format ?? String(type), values: additionalProperties?.format ?? additionalProperties?.type } : [],
  );
}

if (!existsSync(stamp) || readFileSync(stamp, "utf8") !== digest) {
  const { default: generate, astToString } = await import("openapi-typescript");
  const spec = JSON.parse(source);
  mkdirSync(out, { recursive: true });
  writeFileSync(join(out, "schema.ts"), astToString(await generate(source, { silent: true, defaultNonNullable: false })));
  writeFileSync(join(out, "routes.ts"), `export const routes = ${JSON.stringify(routes(spec), null, 2)} as const;\n`);
  const { CreateGroupBody, CreateSharedLimitBody } = spec.components.schemas;
  const described = { group: settings(CreateGroupBody), sharedLimit: settings(CreateSharedLimitBody) };
  writeFileSync(join(out, "settings.ts"), `export const described = ${JSON.stringify(described, null, 2)};\n`);
  writeFileSync(stamp, digest);
}
