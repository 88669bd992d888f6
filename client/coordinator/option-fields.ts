/** The options that each call of the coordinator client accepts. All other options are rejected. */
import { BYTES_KINDS, type OptionsSchema, whyGuardIsUndefined, whyInvalidOptions } from '../options-schema.ts'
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

/** Without these options, a call would match any version, open a znode to all, or leave its subtree. */
const GUARD_NAMES = ['version', 'acl', 'chroot']

/**
 * @throws {CoordinatorError} `BAD_ARGUMENTS` if `given` has an unknown field, a value of the wrong type, or a
 * guard that is `undefined`.
 */
export function checkCoordinatorOptionFields(
  call: string,
  given: object,
  fields: OptionsSchema<Record<string, unknown>>,
): void {
  const mismatch = whyInvalidOptions(given, fields) ?? whyGuardIsUndefined(given, GUARD_NAMES)
  if (mismatch !== null) throw new CoordinatorError('BAD_ARGUMENTS', `${call}: ${mismatch}`)
}

export const ZNODE_DATA_KINDS = [...BYTES_KINDS, 'null'] as const

export const COORDINATOR_OPTION_FIELDS: OptionsSchema<CoordinatorOptions> = {
  servers: ['string', 'array', 'function'],
  sessionTimeoutMs: ['number'],
  chroot: ['string'],
  renewExpired: ['boolean'],
  auth: ['array'],
  acl: ['array'],
  tls: ['object', 'function'],
}
export const LOGIN_OPTION_FIELDS: OptionsSchema<Identification> = {
  scheme: ['string'],
  auth: BYTES_KINDS,
}
export const ZNODE_CALL_OPTION_FIELDS: OptionsSchema<CallOptions> = { signal: ['AbortSignal'] }
export const ZNODE_CREATE_OPTION_FIELDS: OptionsSchema<CreateOptions> = {
  ephemeral: ['boolean'],
  sequential: ['boolean'],
  container: ['boolean'],
  ttlMs: ['number'],
  acl: ['array'],
}
export const ZNODE_WATCH_OPTION_FIELDS: OptionsSchema<WatchOption> = {
  watch: ['function'],
  ...ZNODE_CALL_OPTION_FIELDS,
}
export const ADD_WATCH_OPTION_FIELDS: OptionsSchema<AddWatchOptions> = {
  recursive: ['boolean'],
  ...ZNODE_CALL_OPTION_FIELDS,
}
export const RECONFIG_FIELDS: OptionsSchema<Reconfiguration> = {
  joining: ['string'],
  leaving: ['string'],
  version: ['number'],
}

const COMMON_STEP_FIELDS = { type: ['string'], path: ['string'] } as const
const STEP_FIELDS_BY_TYPE: { readonly [Step in MultiStep as Step['type']]: OptionsSchema<Step> } = {
  create: { ...COMMON_STEP_FIELDS, data: ZNODE_DATA_KINDS, ...ZNODE_CREATE_OPTION_FIELDS },
  delete: { ...COMMON_STEP_FIELDS, version: ['number'] },
  setData: { ...COMMON_STEP_FIELDS, data: ZNODE_DATA_KINDS, version: ['number'] },
  check: { ...COMMON_STEP_FIELDS, version: ['number'] },
}

/** @throws {CoordinatorError} `BAD_ARGUMENTS` if this is not a valid step of a `multi`. */
export function checkMultiTransactionStep(step: MultiStep): void {
  if (!Object.hasOwn(STEP_FIELDS_BY_TYPE, step?.type))
    throw new CoordinatorError(
      'BAD_ARGUMENTS',
      `multi: the type of a step must be one of ${Object.keys(STEP_FIELDS_BY_TYPE).join(', ')}`,
    )
  checkCoordinatorOptionFields(`multi: ${step.type}`, step, STEP_FIELDS_BY_TYPE[step.type])
}
