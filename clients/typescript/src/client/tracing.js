// Spans and trace context, if the application has @opentelemetry/api. Without it, everything here does nothing.

import { createRequire } from "node:module";
import { resolve } from "node:path";
import { Snooze } from "../values/errors.js";

const METADATA_ENTRIES_MAX = 7;

/** @type {any} The module, or null if it is not installed. */
let loaded;

function api() {
  if (loaded !== undefined) return loaded;
  // A package that is linked into a project does not see the project's packages from its own folder.
  for (const from of [import.meta.url, resolve(process.argv[1] ?? "index.js")]) {
    try {
      return (loaded = createRequire(from)("@opentelemetry/api"));
    } catch {
      // The package is optional.
    }
  }
  return (loaded = null);
}

/**
 * Returns the metadata with the active span's context added. Returns the metadata unchanged if there is no span, if the metadata is full,
 * or if it already has a context.
 * @param {Record<string, string> | undefined} metadata
 * @returns {Record<string, string> | undefined}
 */
export function withTrace(metadata) {
  const otel = api();
  if (!otel || metadata?.traceparent) return metadata;

  /** @type {Record<string, string>} */
  const carrier = {};
  otel.propagation.inject(otel.context.active(), carrier);

  const room = METADATA_ENTRIES_MAX - Object.keys(metadata ?? {}).length;
  const { traceparent, tracestate } = carrier;
  if (!traceparent || room < 1) return metadata;
  return { traceparent, ...(tracestate && room > 1 && { tracestate }), ...metadata };
}

/**
 * @template T
 * @param {import("../index.js").Submission} submission
 * @param {() => Promise<T>} next
 */
export function traceSubmission(submission, next) {
  const otel = api();
  return otel ? inSpan(`send ${submission.queue}`, otel.SpanKind.PRODUCER, attributesOf(submission), otel.context.active(), next) : next();
}

/**
 * @template T
 * @param {import("../index.js").Job} job
 * @param {() => Promise<T>} next
 */
export function traceAttempt(job, next) {
  const otel = api();
  if (!otel) return next();
  const attributes = { ...attributesOf(job), "holdfast.job.attempt": job.attempt };
  return inSpan(`process ${job.queue}`, otel.SpanKind.CONSUMER, attributes, otel.propagation.extract(otel.ROOT_CONTEXT, job.metadata), next);
}

/** @param {{ queue: string, id: string, kind: string | null }} job */
function attributesOf({ queue, id, kind }) {
  return { "messaging.system": "holdfast", "messaging.destination.name": queue, "messaging.message.id": id, "holdfast.job.kind": kind ?? undefined };
}

/**
 * @template T
 * @param {string} name
 * @param {number} kind
 * @param {object} attributes
 * @param {unknown} parent
 * @param {() => Promise<T>} work
 * @returns {Promise<T>}
 */
function inSpan(name, kind, attributes, parent, work) {
  const { trace, SpanStatusCode } = api();
  return trace.getTracer("holdfast").startActiveSpan(name, { kind, attributes }, parent, async (/** @type {any} */ span) => {
    try {
      return await work();
    } catch (error) {
      // The error's message is omitted, because it may quote the payload.
      if (!(error instanceof Snooze)) span.setStatus({ code: SpanStatusCode.ERROR }).setAttribute("error.type", error?.constructor?.name ?? "error");
      throw error;
    } finally {
      span.end();
    }
  });
}
