// The deployment: the writes that it accepts, its nodes, its partitions and its configuration.
import { html } from "../lit/lit-html.js";
import { may } from "../page.js";
import { action, flagged, search, section } from "../parts/controls.js";
import { ask } from "../parts/dialog.js";
import { attention } from "../parts/findings.js";
import { table, unseen } from "../parts/table.js";
import { bytes, count, language, millis, say, sentence, text, w, word } from "../parts/words.js";

/** @type {(node: Api.ServerNode, code: string, shown: string) => View} */
const watched = (node, code, shown) => (node.findings.some((found) => found.startsWith(code)) ? flagged("warning", shown) : shown);

/** @param {Api.ServerNode} node */
function handOver({ id, address }) {
  ask({
    title: say(w.handOverTo, { address }),
    expect: "selection",
    submit: w.handOver,
    async run(_, { post }) {
      await post("api/cluster/transfer", { node: id });
      return say(w.handOverRequested, { address });
    },
  });
}

/** @param {Api.ServerNode} node */
function drain({ id, address, can_stop }) {
  ask({
    title: `${w.drain}: ${address}`,
    expect: "selection",
    consequences: [w.drainHint, can_stop === false && w.drainEndsMajority],
    confirm: id,
    submit: w.drain,
    async run(_, { post }) {
      await post("api/drain");
      return say(w.drainStarted, { address });
    },
  });
}

/** @type {(node: Api.ServerNode) => View} */
const tools = (node) => html`<span class="row tools">
  ${node.can_lead ? action(`${w.handOver}…`, () => handOver(node), "act", "admin") : ""}
  ${node.is_self && node.status != "drained" ? action(`${w.drain}…`, () => drain(node), "act", "admin") : ""}</span>`;

/** Returns an explanation that the server has only in English. In other languages, the findings explain. @param {string | null} [line] */
const inEnglish = (line) => (language == "en" ? line : undefined);

/** States the durability of writes only while all writes are accepted. @type {(info: Api.ServerInfo) => View} */
function headline({ writes, writes_cause, durability, copies }) {
  if (writes == "all") return sentence(w.durability[durability], { copies: copies > 1 ? copies : null });
  return html`<b>${flagged("critical", word(w.rejectedWrites, writes))}</b> ${writes_cause && word(w.writeObstacles, writes_cause)}`;
}

/** @param {Api.PartitionList["partitions"][0]} partition */
function partitionState({ available, reason }) {
  return available ? flagged("soft", w.nodeStates.serving) : flagged("warning", inEnglish(reason) ?? w.nodeStates.unreachable);
}

/** @type {ScreenOf<{ info: Api.ServerInfo, findings: Api.FindingList, config?: Api.Config, list?: Api.PartitionList }>} */
export const server = {
  path: "/server",
  tab: "server",
  load: (get, _, max_age) => {
    const info = /** @type {Promise<Api.ServerInfo>} */ (get("/server", { host: location.host, max_age }));
    return {
      info,
      findings: get("/findings", { max_age }),
      config: may("admin") ? get("/config") : undefined,
      // Ignore a failure, because the rest of the screen explains why Redis does not respond.
      list: info.then(({ redis }) => (redis ? /** @type {Promise<Api.PartitionList>} */ (get("/partitions", { max_age })) : undefined)).catch(() => undefined),
    };
  },
  view: ({ info, findings, config, list }, query) => {
    const own = findings.findings.filter(({ subject }) => !subject.account);
    return html`<div class="row head"><h1>${info.name}</h1><span class="soft">${say(w.modes[info.mode], { ...info, total: info.nodes.length })}</span></div>
      <p class="story">${headline(info)} ${say(w.serverStory, info)}
        ${info.last_backup ? say(w.lastBackup, info) : w.noBackup} ${info.redis && text(inEnglish(info.redis.problem ?? info.redis.promise) ?? "")}</p>
      ${own.length ? attention({ ...findings, findings: own }) : ""}
      ${section(w.nodes, table(w.nodes, info.nodes, [
        [w.node, (node) => html`<b>${node.address}</b><small>${node.id}</small>`, "wrap"],
        [w.role, (node) => (node.role ? w.nodeRoles[node.role] : "–"), "w3"],
        [w.state, (node) => html`${flagged(node.status == "serving" ? "soft" : "warning", w.nodeStates[node.status])}
          ${node.can_stop === false && node.status == "serving" ? html`<small>${w.neededForMajority}</small>` : ""}`],
        [w.behind, (node) => count(node.behind), "n w2"],
        [w.storage, (node) => (node.disk_used_percent == null ? "–" : watched(node, "disk", say(w.diskUse, node))), "n w3"],
        [w.memory, (node) => watched(node, "memory", bytes(node.memory_bytes)), "n w2"],
        [w.sync, (node) => watched(node, "slow", millis(node.sync_millis)), "n w2"],
        [w.version, (node) => node.version ?? "–", "w1"],
        [unseen(w.actions), tools],
      ]))}
      ${list?.partitions[1] && section(w.partitions, table(w.partitions, list.partitions, [
        [w.partition, (row) => html`<b>${row.partition}</b><small>${row.shard}</small>`, "wrap"],
        [w.state, partitionState, "wrap"],
        [w.nodes, (row) => html`${row.owner}<small>${row.standbys.join(", ")}</small>`, "wrap w3"],
        [w.tabs.accounts, (row) => count(row.accounts), "n w2"],
        [w.messages, (row) => count(row.messages), "n w3"],
        [w.storage, (row) => bytes(row.redis_bytes), "n w2"],
      ]))}
      ${config && section(w.settingsInForce, table(w.settingsInForce, config.settings.filter(({ name }) => name.includes(query.text?.toLowerCase() ?? "")), [
        [w.name, ({ name }) => name, "mono wrap third"],
        [w.value, ({ value }) => text(value), "mono wrap"],
        [w.source, ({ origin }) => text(origin), "soft wrap w3"],
      ]), search(w.filterByName))}`;
  },
};
