// The differences between handlers of `worker.workflow` and handlers of `worker.task` or `worker.on`.

export const TASK_RULES = {
  /** Whether a step's final error is recorded. If so, any other error stops the run, even if the handler catches it. */
  recordsFailures: false,
  /** Whether the job waits for all its waits at once, and drops them when the handler ends. Otherwise waits happen one at a time. */
  waitsTogether: false,
  /** Whether a run that returns must have reached the parts that earlier runs recorded. */
  checksDivergence: false,
  /** Whether results keep their JavaScript types, and children always return their results. */
  keepsTypes: false,
  /** Whether each recorded step restarts the timeout, and a stopping worker starts no new step. */
  handsOverBetweenSteps: false,
  /** Whether the keys of children and follow-ups derive from the job's key, and a follow-up with the job's id continues the job. */
  passesIdentity: false,
  /** Whether a step has its own attempts, timeout and checkpoint, and the handler's client calls are recorded as steps. */
  keepsStepState: false,
};

/** @typedef {typeof TASK_RULES} Rules */

/** @type {Rules} */
export const WORKFLOW_RULES = {
  recordsFailures: true,
  waitsTogether: true,
  checksDivergence: true,
  keepsTypes: true,
  handsOverBetweenSteps: true,
  passesIdentity: true,
  keepsStepState: true,
};
