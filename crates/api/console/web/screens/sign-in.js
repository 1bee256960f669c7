import { html } from "../lit/lit-html.js";
import { page, read, root, send } from "../page.js";
import { button, notify } from "../parts/controls.js";
import { reason, say, w } from "../parts/words.js";

let refusal = "";
/** The issuers that people sign in with. Undefined until the list is requested. @type {string[] | undefined} */
let issuers;

const provider = () => import("../parts/identity/provider.js");

/** @type {(event: SubmitEvent & On<HTMLFormElement>) => Promise<void>} */
const submit = async (event) => {
  event.preventDefault();
  refusal = await send("POST", "/session", { token: event.currentTarget.token.value.trim() })
    .then(() => "", (failure) => (failure.status == 401 ? w.wrongToken : reason(failure)));
  page.refresh();
};

/** @param {string} issuer */
async function leaveFor(issuer) {
  refusal = await provider().then(({ begin }) => begin(issuer), reason);
  page.draw();
}

/** Loads the issuers without delaying the token form. After a failure, the next draw tries again. */
async function listIssuers() {
  issuers = [];
  issuers = await read("/session/issuers").then((answer) => answer.issuers, () => undefined);
  if (issuers?.length) page.draw();
}

/** Finishes a sign-in if a provider has redirected here. The provider's response is removed from the URL before anything is awaited. */
export async function finishSignIn() {
  const answer = new URLSearchParams(location.search);
  if (location.pathname != root || !(answer.has("code") || answer.has("error"))) return;
  history.replaceState(null, "", root);

  refusal = await provider().then(({ finish }) => finish(answer), reason);
  // A user who is still signed in sees no sign-in form, so show the error as a notice.
  if (refusal && await read("/session").catch(() => undefined)) {
    notify(refusal);
    refusal = "";
  }
}

export function signIn() {
  if (!issuers) listIssuers();
  return html`<form class="form sign-in" @submit=${submit}>
    <h1>${w.signIn}</h1>
    ${issuers?.map((issuer) => html`<p>${button(say(w.signInWith, { issuer }), () => leaveFor(issuer), "button wrap")}</p>`)}
    <label>${w.token}<input name="token" type="password" autocomplete="current-password" required autofocus></label>
    ${refusal && html`<p role="alert" class="critical">${refusal}</p>`}
    <p><button class="button main">${w.signIn}</button></p>
    <p class="faint">${w.tokenHint}</p>
  </form>`;
}
