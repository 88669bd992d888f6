/** The options that each call of the coordinator client accepts. All other options are rejected. */
import { BYTES, type Fields, mismatchOf } from '../fields.ts'
import type {
  AddWatchOptions,
  CallOptions,
  CoordinatorOptions,
  CreateOptions,
  Identification,
  MultiStep,
  Reconfiguration,
  WatchOption,
} from './api.ts'
import { CoordinatorError } from './errors.ts'

/**
 * @throws {CoordinatorError} `BAD_ARGUMENTS` if `given` has an unknown field, or a value of the wrong type.
 */
export function checkFields(call: string, given: unknown, fields: Fields<Record<string, unknown>>): void {
  const mismatch = mismatchOf(given, fields)
  if (mismatch !== null) throw new CoordinatorError('BAD_ARGUMENTS', `${call}: ${mismatch}`)
}

export const DATA = [...BYTES, 'null'] as const

export const COORDINATOR: Fields<CoordinatorOptions> = {
  servers: ['string', 'array', 'function'],
  sessionTimeoutMs: ['number'],
  chroot: ['string'],
  renewExpired: ['boolean'],
  auth: ['array'],
  acl: ['array'],
  tls: ['object', 'function'],
}
export const LOGIN: Fields<Identification> = { scheme: ['string'], auth: BYTES }
export const CALL: Fields<CallOptions> = { signal: ['AbortSignal'] }
export const CREATE: Fields<CreateOptions> = {
  ephemeral: ['boolean'],
  sequential: ['boolean'],
  container: ['boolean'],
  ttlMs: ['number'],
  acl: ['array'],
}
export const WATCH: Fields<WatchOption> = { watch: ['function'], ...CALL }
export const ADD_WATCH: Fields<AddWatchOptions> = { recursive: ['boolean'], ...CALL }
export const RECONFIG: Fields<Reconfiguration> = {
  joining: ['string'],
  leaving: ['string'],
  version: ['number'],
}

const STEP = { type: ['string'], path: ['string'] } as const
const STEPS: { readonly [Step in MultiStep as Step['type']]: Fields<Step> } = {
  create: { ...STEP, data: DATA, ...CREATE },
  delete: { ...STEP, version: ['number'] },
  setData: { ...STEP, data: DATA, version: ['number'] },
  check: { ...STEP, version: ['number'] },
}

/** @throws {CoordinatorError} `BAD_ARGUMENTS` if this is not a valid step of a `multi`. */
export function checkStep(step: MultiStep): void {
  if (!Object.hasOwn(STEPS, step?.type))
    throw new CoordinatorError(
      'BAD_ARGUMENTS',
      `multi: the type of a step is one of ${Object.keys(STEPS).join(', ')}`,
    )
  checkFields(`multi: ${step.type}`, step, STEPS[step.type])
}
