// The library under test: today's, or that of the latest release.

export const { ChildError, Client, JobHandle, Permanent, RetryAfter, Snooze, Unsupported, Worker } = await import(
  `${process.env.CONTRACT_LIBRARIES}/typescript/src/index.js`
);
