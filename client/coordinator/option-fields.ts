/** The options that each call of the coordinator client accepts. All other options are rejected. */
import { BYTES_KINDS, type FieldSchema, findFieldMismatch } from '../fields.ts'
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
export function checkCoordinatorFields(
  call: string,
  given: unknown,
  fields: FieldSchema<Record<string, unknown>>,
): void {
  const mismatch = findFieldMismatch(given, fields)
  if (mismatch !== null) throw new CoordinatorError('BAD_ARGUMENTS', `${call}: ${mismatch}`)
}

export const ZNODE_DATA_KINDS = [...BYTES_KINDS, 'null'] as const

export const COORDINATOR_FIELDS: FieldSchema<CoordinatorOptions> = {
  servers: ['string', 'array', 'function'],
  sessionTimeoutMs: ['number'],
  chroot: ['string'],
  renewExpired: ['boolean'],
  auth: ['array'],
  acl: ['array'],
  tls: ['object', 'function'],
}
export const LOGIN_FIELDS: FieldSchema<Identification> = { scheme: ['string'], auth: BYTES_KINDS }
export const ZNODE_CALL_FIELDS: FieldSchema<CallOptions> = { signal: ['AbortSignal'] }
export const CREATE_FIELDS: FieldSchema<CreateOptions> = {
  ephemeral: ['boolean'],
  sequential: ['boolean'],
  container: ['boolean'],
  ttlMs: ['number'],
  acl: ['array'],
}
export const ZNODE_WATCH_FIELDS: FieldSchema<WatchOption> = { watch: ['function'], ...ZNODE_CALL_FIELDS }
export const ADD_WATCH_FIELDS: FieldSchema<AddWatchOptions> = { recursive: ['boolean'], ...ZNODE_CALL_FIELDS }
export const RECONFIG_FIELDS: FieldSchema<Reconfiguration> = {
  joining: ['string'],
  leaving: ['string'],
  version: ['number'],
}

const STEP = { type: ['string'], path: ['string'] } as const
const STEPS: { readonly [Step in MultiStep as Step['type']]: FieldSchema<Step> } = {
  create: { ...STEP, data: ZNODE_DATA_KINDS, ...CREATE_FIELDS },
  delete: { ...STEP, version: ['number'] },
  setData: { ...STEP, data: ZNODE_DATA_KINDS, version: ['number'] },
  check: { ...STEP, version: ['number'] },
}

/** @throws {CoordinatorError} `BAD_ARGUMENTS` if this is not a valid step of a `multi`. */
export function checkMultiStep(step: MultiStep): void {
  if (!Object.hasOwn(STEPS, step?.type))
    throw new CoordinatorError(
      'BAD_ARGUMENTS',
      `multi: the type of a step is one of ${Object.keys(STEPS).join(', ')}`,
    )
  checkCoordinatorFields(`multi: ${step.type}`, step, STEPS[step.type])
}
