// A real OpenID provider, the package oidc-provider, with one client and a few accounts.
const { generateKeyPairSync, randomUUID } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const { text } = require("node:stream/consumers");
const { pathToFileURL } = require("node:url");

/** The package's own pages load a font from another host. */
const LOGIN_PAGE = `<!doctype html><title>Provider</title>
<form method="post"><label>Login <input name="login"></label><button>Continue</button><button name="decline" value="yes">Decline</button></form>`;
const LIFE_SECONDS = 600;

function configuration(client, accounts) {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  return {
    clients: [client],
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    cookies: { keys: [randomUUID()] },
    pkce: { required: () => true },
    // As OpenID Connect Core says for the code flow, these claims are in UserInfo and not in the ID token.
    claims: { openid: ["sub"], profile: ["name"], email: ["email", "email_verified"], groups: ["groups"] },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...accounts[sub] }) }),
    features: { devInteractions: { enabled: false } },
    renderError: (context, error) => Object.assign(context, { body: error }),
    ttl: Object.fromEntries(["AccessToken", "Grant", "IdToken", "Interaction", "Session"].map((kind) => [kind, LIFE_SECONDS])),
  };
}

/** Shows the login page, and takes its answer as the login and the consent. */
async function interact(provider, request, response, refusal) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method == "GET") return response.writeHead(200, { "content-type": "text/html" }).end(LOGIN_PAGE);
  const form = new URLSearchParams(await text(request));
  if (form.has("decline")) return provider.interactionFinished(request, response, { error: "access_denied", error_description: refusal });
  const accountId = form.get("login");
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

/** Listens on the loopback port of `url`, and returns what stops it. `accounts` has the claims by login, and `refusal` is what "Decline" says. */
exports.startProvider = async (url, { client, accounts, refusal }) => {
  // Only `require` finds packages through NODE_PATH, and this one is an ES module.
  const { Provider } = await import(pathToFileURL(require.resolve("oidc-provider")));
  const provider = new Provider(url, configuration(client, accounts));
  const answer = provider.callback();
  const server = http.createServer((request, response) => {
    if (request.url == "/favicon.ico") response.writeHead(204).end();
    else if (request.url.startsWith("/interaction/")) interact(provider, request, response, refusal);
    else answer(request, response);
  });
  await once(server.listen(new URL(url).port, "127.0.0.1"), "listening");
  return () => server.close().closeAllConnections();
};
