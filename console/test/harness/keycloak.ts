// A real OpenID Connect provider. `make login-test` fetches it, and names its folder in KEYCLOAK_HOME.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freeAddress } from "./ports";

/** The lifetime of an ID token. It is so short that every check of the session renews it. */
export const tokenSeconds = 20;
export const consoleSecret = "secret-of-the-console";

export interface Keycloak {
  origin: string;
  /** The URL of the realm, which is the claim iss. */
  issuer: string;
  /** Calls the realm's part of the administrators' API. */
  admin: <T>(method: string, path: string, body?: object) => Promise<T>;
  stop: () => Promise<void>;
}

/** The realm is set up as docs/operate/login.md says. Each user's password is the user's name. */
function realm(consoles: string[], users: Record<string, string[]>): object {
  const client = {
    attributes: { "pkce.code.challenge.method": "S256", "oauth2.device.authorization.grant.enabled": "true" },
    protocolMappers: [
      {
        name: "groups",
        protocol: "openid-connect",
        protocolMapper: "oidc-group-membership-mapper",
        config: { "claim.name": "groups", "full.path": "true", "id.token.claim": "true" },
      },
    ],
  };
  return {
    realm: "acme",
    enabled: true,
    accessTokenLifespan: tokenSeconds,
    revokeRefreshToken: true,
    groups: [{ name: "viewers" }, { name: "ops" }, { name: "contractors", subGroups: [{ name: "ops" }] }],
    users: Object.entries(users).map(([username, groups]) => ({
      ...{ id: username, username, groups, firstName: username, lastName: "Test", enabled: true },
      ...{ email: `${username}@example.com`, emailVerified: true, credentials: [{ type: "password", value: username }] },
    })),
    clients: [
      { ...client, clientId: "waystation", secret: consoleSecret, redirectUris: consoles },
      { ...client, clientId: "waystation-terminal", publicClient: true, redirectUris: ["http://127.0.0.1/login"] },
    ],
  };
}

/** Starts Keycloak on loopback, with its data in memory. `users` has the paths of each user's groups. */
export async function startKeycloak(consoles: string[], users: Record<string, string[]>): Promise<Keycloak> {
  const home = process.env.KEYCLOAK_HOME;
  assert.ok(home, "no Keycloak: run make login-test");
  mkdirSync(join(home, "data/import"), { recursive: true });
  writeFileSync(join(home, "data/import/acme-realm.json"), JSON.stringify(realm(consoles, users)));
  const { origin, port } = new URL(`http://${await freeAddress()}`);
  const env = { ...process.env, KC_BOOTSTRAP_ADMIN_USERNAME: "admin", KC_BOOTSTRAP_ADMIN_PASSWORD: "admin" };
  const args = ["start-dev", "--db=dev-mem", "--import-realm", "--http-host=127.0.0.1", `--http-port=${port}`];
  const child = spawn(join(home, "bin/kc.sh"), args, { env: { ...env, JAVA_OPTS_APPEND: "-XX:TieredStopAtLevel=1" }, detached: true });
  const stop = () => {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, "SIGKILL");
  };
  process.on("exit", stop);
  let log = "";
  for (const output of [child.stdout, child.stderr]) output.on("data", (data: Buffer) => (log += data.toString()));

  const signIn = () => {
    const body = new URLSearchParams({ grant_type: "password", client_id: "admin-cli", username: "admin", password: "admin" });
    return fetch(`${origin}/realms/master/protocol/openid-connect/token`, { method: "POST", body });
  };
  for (const deadline = Date.now() + 600_000; !(await signIn().catch(() => undefined))?.ok;) {
    await sleep(1000);
    assert.ok(child.exitCode === null && Date.now() < deadline, `Keycloak has not started:\n${log}`);
  }
  return {
    origin,
    issuer: `${origin}/realms/acme`,
    async admin<T>(method: string, path: string, body?: object) {
      const { access_token } = (await (await signIn()).json()) as { access_token: string };
      const headers = { Authorization: `Bearer ${access_token}`, "Content-Type": "application/json" };
      const response = await fetch(`${origin}/admin/realms/acme${path}`, { method, headers, body: body && JSON.stringify(body) });
      const text = await response.text();
      assert.ok(response.ok, text);
      return JSON.parse(text || "null") as T;
    },
    async stop() {
      if (child.exitCode !== null || child.signalCode !== null) return;
      stop();
      await once(child, "exit");
    },
  };
}
