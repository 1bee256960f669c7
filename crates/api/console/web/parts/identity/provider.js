// Sign-in through an identity provider: the redirect and the return. The server checks the state, the nonce and the ID
// token.
import { root, send } from "../../page.js";
import { reason, w } from "../words.js";

/** The `sessionStorage` key of the sign-in that this tab has started. */
const BEGUN = "holdfast.sign-in";

/** Redirects the browser to the provider, or returns an error message. @type {(issuer: string) => Promise<string>} */
export function begin(issuer) {
  return send("POST", "/session/sign-in", { issuer }).then(({ url }) => {
    try {
      sessionStorage[BEGUN] = JSON.stringify({ state: new URL(url).searchParams.get("state"), from: location.href });
    } catch {
      // If the browser blocks storage, the user returns to the first screen.
    }
    location.assign(url);
    return "";
  }, explain);
}

/**
 * Opens the session, or returns an error message. Either way, restores the URL that was open before the sign-in.
 * @type {(answer: URLSearchParams) => Promise<string>}
 */
export async function finish(answer) {
  const { code, state = "", iss, error, error_description } = Object.fromEntries(answer);
  const ownState = returnToPage();
  if (!answer.has("error")) return send("POST", "/session/sign-in/finish", { code, state, iss }).then(() => "", explain);
  // Any link can carry an error, so the error's text is shown only if its state matches this tab's own request.
  return ownState === state ? explain({ status: 0, code: "", message: [error, error_description].filter(Boolean).join(": ") }) : w.signInFailed;
}

/** Restores the URL from which this tab started a sign-in, and returns the state of that sign-in. @returns {string | undefined} */
function returnToPage() {
  try {
    const { state, from } = JSON.parse(sessionStorage[BEGUN]);
    delete sessionStorage[BEGUN];
    if (new URL(from).href.startsWith(location.origin + root)) history.replaceState(null, "", from);
    return state;
  } catch {
    return undefined;
  }
}

/**
 * Describes a failed sign-in. Here a 401 has its own cause, and does not mean "signed out". The hint of a 400 names the console's correct
 * URL, and the hint of a 403 names the remedy.
 * @param {Failure} failure
 */
function explain({ status, code, message, cause, hint }) {
  return `${w.signInFailed} ${reason({ status, code: status == 401 ? "" : code, message, cause: [400, 403].includes(status) ? `${cause}; ${hint}` : cause })}`;
}
