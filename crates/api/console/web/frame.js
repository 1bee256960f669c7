// The frame around every screen. Only the frame loads and refreshes data, and shows the loading, stale, failed and
// forbidden states.
import { html, nothing, render } from "./lit/lit-html.js";
import { go, page, read, root, send, stored, withQuery } from "./page.js";
import { button, menu, notify } from "./parts/controls.js";
import { closeDialogs } from "./parts/dialog.js";
import { find } from "./parts/find.js";
import { changeTheme, help, openRow, pause, setTheme } from "./parts/keys.js";
import { dropStaleSelections } from "./parts/selection.js";
import { language, languages, reason, say, text, w, word } from "./parts/words.js";
import { finishSignIn, signIn } from "./screens/sign-in.js";

/** Seconds until the next try, by the number of failures in a row. */
const PAUSES = [2, 1, 2, 5, 10];
/** Milliseconds without a response after which the data is shown as stale. */
const OLD = 5000;

/** @type {ScreenOf<object>[]} */
let screens;
/** @type {ScreenOf<object> | undefined} */
let screen;
/** @type {object | undefined} */
let data;
/** @type {Failure | undefined} */
let failure;
let place = "", owner = "", turn = 0, failures = 0, timer = 0, opened = 0, answered = 0, waitingSince = 0, nextTry = 0;

const route = () => {
  const now = location.pathname.slice(root.length - 1);
  page.query = Object.fromEntries(new URLSearchParams(location.search));
  dropStaleSelections();
  if (now == place) return;

  if (place) {
    scrollTo(0, 0);
    document.querySelector("main")?.focus({ preventScroll: true });
  }

  [place, opened, data, failure] = [now, Date.now(), undefined, undefined];
  screen = screens.find(({ path }) => new RegExp(`^${path.replaceAll("*", "[^/]+")}/?$`).test(now));
  page.params = now.split("/").slice(2).map((part) => `${new URLSearchParams(`=${part}`).get("")}`);
  setTimeout(draw, 160);
};

/** Hides an open form, with its input, until the same operator has signed in again. Removes the form if another operator signs in. */
const guardDialogs = () => {
  const { session } = page;
  const current = session ? JSON.stringify([session.name, session.person, session.role, session.reads_bodies, session.accounts]) : owner;
  for (const dialog of document.querySelectorAll("dialog")) {
    if (current != owner || !(session || dialog.querySelector("form"))) dialog.remove();
    else if (!session) dialog.close("later");
    else if (dialog.returnValue) {
      dialog.returnValue = "";
      dialog.showModal();
    }
  }
  owner = current;
};

/** Loads the screen. After a change, `isFresh` makes the server take a new sample instead of returning its last sample. */
const refresh = async (isFresh = false) => {
  const own = ++turn;
  clearTimeout(timer);
  route();
  waitingSince ||= Date.now();
  draw();

  try {
    /** @type {Get} */
    const get = (to, query) => read(withQuery(to, query));
    const session = /** @type {Promise<Api.Session>} */ (get("/session"));
    if (!page.session) {
      page.session = await session;
      guardDialogs();
    }

    const calls = screen?.load(get, page.query, isFresh || !data ? undefined : 2) ?? {};
    const [now, ...answers] = await Promise.all([session, ...Object.values(calls)]);
    if (own != turn) return;
    data = Object.fromEntries(Object.keys(calls).map((name, i) => [name, answers[i]]));
    [page.session, page.shown, answered, failure, failures, waitingSince] = [now, location.href, Date.now(), undefined, 0, 0];
  } catch (error) {
    if (own != turn) return;

    // The chosen operator may be gone while the session is still valid, and a new session starts with its default
    // operator.
    if (/** @type {Failure} */ (error).status == 401 && page.operator) {
      [page.operator, page.session, data] = [stored("operator", ""), undefined, undefined];
      refresh();
      return;
    }

    failure = /** @type {Failure} */ (error);
    failures = Math.min(failures + 1, 4);
    if (failure.status >= 400 && failure.status < 500 && failure.status != 429) [data, waitingSince] = [undefined, 0];
    if (failure.status == 401) page.session = undefined;
  }

  guardDialogs();
  nextTry = Date.now() + PAUSES[failures] * 1000;
  const isPermanent = failure?.status == 400 || failure?.status == 401;
  if (!page.isPaused && !isPermanent) timer = setTimeout(() => document.hidden || refresh(), PAUSES[failures] * 1000);
  draw();
};

const retry = () => (failure && !page.isPaused ? say(w.tryingAgain, { seconds: Math.max(1, Math.ceil((nextTry - Date.now()) / 1000)) }) : "");

const content = () => {
  if (failure?.status == 401) return signIn();
  if (failure?.no_token) return html`<div class="state"><h1>${w.noToken}</h1><p>${w.noTokenHint}</p></div>`;
  if (data && screen) return screen.view(data, page.query);
  if (screen && !failure) return Date.now() - opened > 150 ? html`<h1 class="sr">${w.loading}</h1><div class="bones" aria-busy="true"></div>` : "";
  if (failure?.status == 400) return html`<div class="state"><h1>${w.failed}</h1><p>${reason(failure)}</p></div>`;
  const title = failure?.status == 403 ? w.forbidden : !failure || failure.status == 404 ? w.notFound : w.failed;
  return html`<div class="state"><h1>${title}</h1>
    ${failure && html`<p>${reason(failure)} ${title == w.failed ? retry() : ""}</p><p class="faint mono">${failure.code}</p>${button(w.tryNow, refresh)}`}</div>`;
};

const banner = () => {
  const age = html`<b>${say(w.old, { seconds: (Date.now() - answered) / 1000 })}</b>`;
  if (page.isOld) return html`${age} ${reason(failure ?? { status: 0, code: "no_answer" })} ${retry()}`;
  if (page.isPaused) return html`${age} ${button(w.resumeRefreshing, pause, "act")}`;
  const missing = Object.values(data ?? {}).find((answer) => answer?.missing_partitions)?.missing_partitions;
  if (missing) return say(w.missingPartitions, { list: missing.join(", ") });
  return page.session && page.session.node != "ok" ? word(w.nodeTrouble, page.session.node) : nothing;
};

/** @type {(key: string, value: string) => void} */
const prefer = (key, value) => {
  stored(key, value);
  if (key == "language") location.reload();
  else draw();
};

const signOut = () => send("DELETE", "/session").catch((refusal) => notify(reason(refusal))).then(() => refresh());

/**
 * Switches the operator, and reloads the console so that none of the previous operator's data remains.
 * A URL that was not found is kept, because the new operator may have access to it.
 * @param {string} name
 */
const switchTo = (name) => {
  stored("operator", name);
  if (failure?.status == 404) location.reload();
  else location.assign(root);
};

/** @param {Api.Session} session */
const operatorMenu = ({ name, operators }) => menu("operator", text(name),
  operators.filter((other) => other != name).map((other) => [say(w.switchTo, { name: other }), () => switchTo(other)]), "user");

const draw = () => {
  const { session } = page;
  page.isOld = !!data && !!waitingSince && Date.now() - waitingSince > OLD;
  const isCut = page.isOld || (!data && failure?.status == 0);
  document.title = `${page.params.findLast(Boolean) ?? w.tabs[screen?.tab ?? ""]} · Holdfast`;

  render(html`<header>
    <button class="skip" @click=${() => document.querySelector("main")?.focus()}>${w.skip}</button>
    <a class="mark" href=${root}>Holdfast</a>
    <nav aria-label=${w.main}>${Object.entries(w.tabs).map(([tab, name]) =>
      html`<a href=${root + tab} aria-current=${tab == screen?.tab ? "page" : nothing}>${name}</a>`)}</nav>
    <button class="find end" ?disabled=${!session} @click=${find}>
      <svg class="icon" aria-hidden="true"><circle cx="7" cy="7" r="4.5"/><path d="m10 10 4 4"/></svg><span>${w.find}</span><kbd aria-hidden="true">Ctrl K</kbd></button>
    <span role="status" aria-label=${isCut ? w.notConnected : w.live} class="live ${isCut ? "warning" : ""}">${isCut ? w.notConnected : w.live}</span>
    <button aria-label=${w.changeTheme} @click=${changeTheme}>
      <svg class="icon" aria-hidden="true"><circle cx="8" cy="8" r="5.5"/><path class="full" d="M8 3v10A5 5 0 0 0 8 3"/></svg></button>
    ${session?.operators?.[1] ? operatorMenu(session) : ""}
    ${session && !session.dev ? menu("user", text(session.person ?? session.name), [[w.signOut, signOut]], "user") : ""}
  </header>
  <div class="banner warning" role="alert" aria-live="off">${banner()}</div>
  <main tabindex="-1" class=${page.isOld ? "old" : ""}>${content()}</main>
  <footer class="row">
    <select class="end" aria-label=${w.language} @change=${(/** @type {On<HTMLSelectElement>} */ { currentTarget }) => prefer("language", currentTarget.value)}>
      ${Object.entries(languages).map(([tag, name]) => html`<option value=${tag} lang=${tag} ?selected=${tag == language}>${name}</option>`)}</select>
    ${button(stored("zone") ? w.timesUtc : w.timesLocal, () => prefer("zone", stored("zone") ? "" : "UTC"), "")}${button(w.keys, help, "")}
    <p class="notice" aria-live="polite">${page.notice || nothing}</p>
  </footer>`, document.body);
};

/** @type {(all: ScreenOf<object>[]) => void} */
export const start = (all) => {
  screens = all;
  Object.assign(page, { draw, refresh });
  document.documentElement.lang = language;
  setTheme();
  // Browsers resolve a relative icon again whenever the address changes.
  document.querySelector("[rel=icon]")?.setAttribute("href", `${new URL("icon.svg", import.meta.url)}`);

  addEventListener("popstate", () => {
    closeDialogs();
    refresh();
  });
  // The browser may restore a page that was left, with its dialog.
  addEventListener("pagehide", closeDialogs);
  document.addEventListener("visibilitychange", () => document.hidden || page.isPaused || refresh());
  addEventListener("click", (event) => {
    const to = /** @type {Element} */ (event.target).closest("a, button, label, summary, tr[tabindex]");
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    if (to?.matches("tr") && getSelection()?.isCollapsed) openRow(to);
    if (!(to instanceof HTMLAnchorElement) || to.hasAttribute("download")) return;
    event.preventDefault();
    to.closest("dialog")?.close();
    go(to.href);
  });

  setInterval(() => (waitingSince || page.isPaused) && draw(), 1000);
  const finished = finishSignIn();
  // Draw the frame while the server contacts the identity provider.
  route();
  finished.then(() => refresh());
};
