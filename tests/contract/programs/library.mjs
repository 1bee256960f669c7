// The library under test: today's, or that of the latest release.

export const { Cancelled, ChildError, Client, JobHandle, Permanent, Snooze, StepInterrupted, Unsupported, Worker } = await import(
  `${process.env.CONTRACT_LIBRARIES}/typescript/src/index.js`
);
