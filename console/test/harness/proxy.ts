import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import type { AddressInfo } from "node:net";
import { extname, join } from "node:path";
import type { TestContext } from "node:test";
import type { TestNode } from "./node";

// A copy of the node's content security policy, for development builds that the proxy serves itself.
const policy =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
  "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";
const types: Record<string, string> = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml" };

/** Makes the server listen on a free loopback port until the test ends. Returns the server's origin. */
export async function listen(t: TestContext, server: http.Server): Promise<string> {
  // unref() lets the process exit even if the cleanup hook is skipped because an earlier hook has failed.
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  t.after(() => server.close().closeAllConnections());
  return `${server instanceof https.Server ? "https" : "http"}://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Starts a reverse proxy in front of a node, and returns the console's address. If CONSOLE_DEV=1, it serves a fresh build. */
export async function startProxy(
  t: TestContext,
  node: Pick<TestNode, "address"> & Partial<TestNode>,
  { prefix = "", tls }: { prefix?: string; tls?: https.ServerOptions } = {},
): Promise<string> {
  const handle: http.RequestListener = (request, response) => {
    if (!request.url?.startsWith(`${prefix}/`)) return void response.writeHead(404).end();
    const path = request.url.slice(prefix.length);
    const file =
      process.env.CONSOLE_DIST && /^\/(assets\/[\w.-]+)?$/.test(path) && join(process.env.CONSOLE_DIST, path.slice(1) || "index.html");
    if (file && existsSync(file)) {
      return void response
        .writeHead(200, { "Content-Type": types[extname(file)], "Content-Security-Policy": policy })
        .end(readFileSync(file));
    }
    const headers = { ...request.headers, host: new URL(node.address).host, "x-forwarded-proto": tls ? "https" : "http" };
    const upstream = (node.ca ? https : http).request(
      node.address,
      { ca: node.ca, path, method: request.method, headers, agent: false },
      (answer) => {
        response.writeHead(answer.statusCode!, answer.headers).flushHeaders();
        answer.on("error", () => response.destroy()).pipe(response);
      },
    );
    upstream.on("error", () => (response.headersSent ? response.destroy() : response.writeHead(502).end("Bad gateway")));
    response.on("close", () => upstream.destroy());
    request.pipe(upstream);
  };
  const server = tls ? https.createServer(tls, handle) : http.createServer(handle);
  return `${await listen(t, server)}${prefix}/`;
}

/** Creates a new CA, and returns a certificate that this CA has signed for a proxy. */
export async function certificate(node: TestNode): Promise<https.ServerOptions> {
  const folder = join(node.folder, "waystation-certs");
  await node.paste("waystation cert ca; waystation cert node proxy");
  return { cert: readFileSync(join(folder, "proxy.pem")), key: readFileSync(join(folder, "proxy-key.pem")) };
}
