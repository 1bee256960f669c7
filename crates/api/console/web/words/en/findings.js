export default {
  needsAttention: "Needs attention",
  levels: {
    critical: "Critical",
    warning: "Warning",
    held: "Notice",
  },
  calm: "No issues.[ {serving} of {nodes} {nodes|node|nodes} ready.][ Storage lasts {seconds} at this rate.]",
  openQueue: "View queue",
  openServer: "View server",
  viewBlocker: "View message",
  whatToDo: "What to do",
  remedyCommand: "Command",
  runbook: "Runbook",
  andMore: "And {n} more like this.",
  moreNotices: "{n} more {n|notice|notices}",
  checksIncomplete: "Some checks did not complete, so there may be other issues.",
  bareFinding: "The server reports {code}.",
  // These tables are empty in English, because the server sends each finding's `message`. The key of a template is `CODE` or `CODE.VARIANT`.
  findingTemplates: /** @type {Values} */ ({}),
  linkFaults: /** @type {Values} */ ({}),
  lossCauses: /** @type {Values} */ ({}),
};
