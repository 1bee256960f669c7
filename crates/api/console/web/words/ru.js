import accounts from "./ru/accounts.js";
import common from "./ru/common.js";
import errors from "./ru/errors.js";
import findings from "./ru/findings.js";
import jobs from "./ru/jobs.js";
import messages from "./ru/messages.js";
import queues from "./ru/queues.js";
import server from "./ru/server.js";
import topics from "./ru/topics.js";

/** @type {Words} */
export default { ...accounts, ...common, ...errors, ...findings, ...jobs, ...messages, ...queues, ...server, ...topics };
