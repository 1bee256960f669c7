export default {
  needsAttention: "Needs attention",
  levels: {
    critical: "Critical",
    warning: "Warning",
    held: "Notice",
  },
  calm: "No issues.[ {serving} of {nodes} nodes ready.][ Storage lasts {seconds} at this rate.]",
  openQueue: "View queue",
  openServer: "View server",
  viewBlocker: "View message",
  whatToDo: "What to do",
  remedyCommand: "Command",
  runbook: "Runbook",
  andMore: "(and {n} more like it)",
  moreNotices: "{n} more {n|notice|notices}",
  checksIncomplete: "Some checks did not complete, so there may be other issues.",
  bareFinding: "The server reports {code}.",
  // English has no templates, because the server sends each finding's `message`.
  findingTemplates: /** @type {FindingTemplates | null} */ (null),
};
