import accounts from "./en/accounts.js";
import common from "./en/common.js";
import errors from "./en/errors.js";
import findings from "./en/findings.js";
import jobs from "./en/jobs.js";
import messages from "./en/messages.js";
import queues from "./en/queues.js";
import server from "./en/server.js";
import topics from "./en/topics.js";

export default { ...accounts, ...common, ...errors, ...findings, ...jobs, ...messages, ...queues, ...server, ...topics };
