import type { components } from "./schema.js";
import { unreadOf } from "./unread.js";

/** The base of all errors in this package. */
export class PsychError extends Error {
  override name = this.constructor.name;
}

/** No response arrived in time. The request may have taken effect; to find out, repeat it with idempotencyKey. */
export class ConnectionFailed extends PsychError {
  constructor(message: string, cause?: unknown, readonly idempotencyKey?: string) {
    super(message, { cause });
  }
}

/** An error, a redirect or another unexpected response. code, such as "run_finished", is stable. It is empty if a proxy responded. */
export class APIError extends PsychError {
  constructor(readonly status: number, message: string, readonly code = "", readonly kind = "") {
    super(message);
  }
}

/** 400, 413 or 415, or 408 after all retries. */
export class InvalidRequestError extends APIError {}
/** 401. */
export class AuthenticationError extends APIError {}
/** 403. */
export class PermissionDeniedError extends APIError {}
/** 404. */
export class NotFoundError extends APIError {}
/** 409, 412 or 428. */
export class ConflictError extends APIError {}
/** 429 or 503, after all retries. */
export class UnavailableError extends APIError {}

/** The Run failed, was cancelled or was abandoned. */
export class RunFailed extends PsychError {
  readonly kind: string;
  /** The Run's messages that its model has not read. */
  readonly unread: string[];

  constructor(readonly run: components["schemas"]["Run"]) {
    super(`run ${run.run_id} is ${run.status}${run.error ? `: ${run.error.message}` : ""}`);
    this.kind = run.error?.kind ?? "";
    this.unread = unreadOf(run);
  }
}

/** A webhook request is not authentic, or is too old. */
export class WebhookError extends PsychError {}
