import accounts from "./es/accounts.js";
import common from "./es/common.js";
import errors from "./es/errors.js";
import findings from "./es/findings.js";
import jobs from "./es/jobs.js";
import messages from "./es/messages.js";
import queues from "./es/queues.js";
import server from "./es/server.js";
import topics from "./es/topics.js";

/** @type {Words} */
export default { ...accounts, ...common, ...errors, ...findings, ...jobs, ...messages, ...queues, ...server, ...topics };
