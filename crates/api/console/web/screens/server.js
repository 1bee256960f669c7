import { html } from "../lit/lit-html.js";
import { may } from "../page.js";
import { action, flagged, search, section } from "../parts/controls.js";
import { ask } from "../parts/dialog.js";
import { attention } from "../parts/findings.js";
import { table, unseen } from "../parts/table.js";
import { bytes, count, millis, say, sentence, text, w } from "../parts/words.js";

/** @type {(node: Api.ServerNode, code: string, shown: string) => View} */
const watched = (node, code, shown) => (node.findings.some((found) => found.startsWith(code)) ? flagged("warning", shown) : shown);

/** @type {(node: Api.ServerNode) => View} */
const tools = ({ id, address, can_lead, can_stop, is_self, status }) => html`<span class="row tools">
  ${can_lead ? action(`${w.handOver}…`, () => ask({
    title: say(w.handOverTo, { address }), expect: "selection", submit: w.handOver, run: (_, { post }) => post("api/cluster/transfer", { node: id }),
  }), "act", "admin") : ""}
  ${is_self && status != "drained" ? action(`${w.drain}…`, () => ask({
    title: `${w.drain}: ${address}`, body: () => html`<p>${w.drainHint}</p>${can_stop === false ? html`<p>${flagged("warning", w.drainEndsMajority)}</p>` : ""}`,
    confirm: id, expect: "selection", submit: w.drain, run: (_, { post }) => post("api/drain"),
  }), "act", "admin") : ""}</span>`;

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
      <p class="story">${sentence(w.durability[info.durability], { copies: info.copies > 1 ? info.copies : null })} ${say(w.serverStory, info)}
        ${info.last_backup ? say(w.lastBackup, info) : w.noBackup} ${info.redis && text(info.redis.problem ?? info.redis.promise ?? "")}</p>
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
        [w.state, (row) => flagged(row.available ? "soft" : "warning", row.available ? w.nodeStates.serving : row.reason ?? w.nodeStates.unreachable), "wrap"],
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
