import { html } from "../lit/lit-html.js";
import { page, post } from "../page.js";
import { reason, w } from "../parts/words.js";

let refusal = "";

/** @type {(event: SubmitEvent & On<HTMLFormElement>) => Promise<void>} */
const submit = async (event) => {
  event.preventDefault();
  refusal = await post("/session", { token: event.currentTarget.token.value.trim() })
    .then(() => "", (failure) => (failure.status == 401 ? w.wrongToken : reason(failure)));
  page.refresh();
};

export const signIn = () => html`<form class="form sign-in" @submit=${submit}>
  <h1>${w.signIn}</h1>
  <label>${w.token}<input name="token" type="password" autocomplete="current-password" required autofocus></label>
  ${refusal && html`<p role="alert" class="critical">${refusal}</p>`}
  <p><button class="button main">${w.signIn}</button></p>
  <p class="faint">${w.tokenHint}</p>
</form>`;
