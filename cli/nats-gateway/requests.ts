/** Requests of plain NATS clients and their answers, in JSON. */
import { isUtf8 } from 'node:buffer'
import type { Bytes, Client, ConsistencyOption } from '../../client/index.ts'
import { asBuffer } from '../../client/value-formats.ts'
import { StoreError } from '../../protocol/errors.ts'
import {
  fromBase64,
  keyChangeToJson,
  storedValueToJson,
  writeOutcomeToJson,
} from '../../runtime/json-records.ts'

export type JsonObject = Readonly<Record<string, unknown>>
export type GatewayAnswer = Record<string, unknown>

/** Default and longest time for which `readChanges` waits for a change. */
const DEFAULT_WAIT_MS = 1_000
const WAIT_MS_MAX = 30_000
/** An error message quotes at most this many characters of an unknown field's name. */
const QUOTED_NAME_LENGTH_MAX = 64

export interface NatsGatewayEndpoint {
  /** A summary of the request and its answer, which `nats micro info` shows. */
  readonly format: string
  /** Whether a request may wait for a change. The gateway has a separate limit for such requests. */
  readonly waitsForChanges?: boolean
  /** The fields that a request may have. The fields in an inner list exclude each other. */
  readonly fields: readonly (string | readonly string[])[]
  answer(client: Client, request: JsonObject): Promise<GatewayAnswer>
}

const KEY_FIELDS = ['key', 'keyBase64']
const VALUE_FIELDS = ['value', 'valueBase64']

/** The endpoints, by the last word of their subjects. */
export const NATS_GATEWAY_ENDPOINTS: Readonly<Record<string, NatsGatewayEndpoint>> = {
  get: {
    format: '{key, consistency?} -> {found, value, version, committed}; {keys} -> {values}',
    fields: [[...KEY_FIELDS, 'keys'], 'consistency', 'timeoutMs'],
    answer: async (client, request) => {
      const options = { ...timeoutOption(request), ...consistencyOption(request) }
      const keys = request['keys']
      if (keys !== undefined) {
        if (!isStringList(keys)) throw badArgument('keys must be a list of strings')
        const values = await client.getMany(keys, options)
        return { values: values.map((value, i) => ({ key: keys[i], ...storedValueToJson(value) })) }
      }
      return storedValueToJson(await client.get(bytesField(request, 'key'), options))
    },
  },
  put: {
    format:
      '{key, value, ifAbsent?, ifPresent?, ifVersion?, expiresInMs?, keepExpiry?} -> {applied, version}',
    fields: [
      KEY_FIELDS,
      VALUE_FIELDS,
      'ifAbsent',
      'ifPresent',
      'ifVersion',
      'expiresInMs',
      'keepExpiry',
      'timeoutMs',
    ],
    answer: async (client, request) =>
      writeOutcomeToJson(
        await client.put(bytesField(request, 'key'), bytesField(request, 'value'), {
          ...timeoutOption(request),
          ...optionalFields(request, { ifAbsent: 'boolean', ifPresent: 'boolean', ifVersion: 'number' }),
          ...optionalFields(request, { expiresInMs: 'number', keepExpiry: 'boolean' }),
        }),
      ),
  },
  delete: {
    format: '{key, ifVersion?} -> {applied, version}',
    fields: [KEY_FIELDS, 'ifVersion', 'timeoutMs'],
    answer: async (client, request) =>
      writeOutcomeToJson(
        await client.delete(bytesField(request, 'key'), {
          ...timeoutOption(request),
          ...optionalFields(request, { ifVersion: 'number' }),
        }),
      ),
  },
  cas: {
    format:
      '{key, expected: value or null, or expectedVersion, value or null: delete} -> {applied, version, current}',
    fields: [
      KEY_FIELDS,
      ['expected', 'expectedBase64', 'expectedVersion'],
      VALUE_FIELDS,
      'expiresInMs',
      'keepExpiry',
      'timeoutMs',
    ],
    answer: async (client, request) => {
      const { expectedVersion } = optionalFields(request, { expectedVersion: 'number' })
      const expected = expectedVersion ?? nullableBytesField(request, 'expected')
      const options = {
        ...timeoutOption(request),
        ...optionalFields(request, { expiresInMs: 'number', keepExpiry: 'boolean' }),
      }
      return writeOutcomeToJson(
        await client.compareAndSet(
          bytesField(request, 'key'),
          expected,
          nullableBytesField(request, 'value'),
          options,
        ),
      )
    },
  },
  incr: {
    format: '{key, by?} -> {value}',
    fields: [KEY_FIELDS, 'by', 'timeoutMs'],
    answer: async (client, request) => {
      const { by = 1 } = optionalFields(request, { by: 'number' })
      return { value: await client.increment(bytesField(request, 'key'), by, timeoutOption(request)) }
    },
  },
  changes: {
    format: '{prefix?, from?: seq or positions of the last answer, waitMs?} -> {changes, positions}',
    fields: [['prefix', 'prefixBase64'], 'from', 'waitMs'],
    waitsForChanges: true,
    answer: readChanges,
  },
}

/**
 * Reads one page of the change feed. If the answer is lost, the client can repeat the request with the same
 * log positions.
 */
async function readChanges(client: Client, request: JsonObject): Promise<GatewayAnswer> {
  const from = request['from']
  if (from !== undefined && typeof from !== 'number' && (typeof from !== 'object' || from === null))
    throw badArgument('from must be a seq, or the positions of an earlier answer')
  const { waitMs = DEFAULT_WAIT_MS } = optionalFields(request, { waitMs: 'number' })
  const prefix = 'prefix' in request || 'prefixBase64' in request ? bytesField(request, 'prefix') : ''
  // The cast is safe, because the client refuses an invalid position with `BAD_ARGUMENT`.
  const watch = client.watch(
    prefix,
    from === undefined ? {} : { fromSeq: from as number | Record<string, number> },
  )
  let waitTimer: NodeJS.Timeout | undefined
  const waitEnded = new Promise((resolve) => {
    waitTimer = setTimeout(resolve, Math.min(Math.max(0, waitMs), WAIT_MS_MAX))
  })
  // A gateway that cannot reach the chains must not answer "no changes". So before it gives that answer, it
  // runs a scan, which fails unless every chain answers.
  const allChainsAnswered = waitEnded.then(() => client.scan({ prefix, pageSize: 1 }).next())
  try {
    const next = watch.ready().then(() => watch.nextPage())
    await Promise.race([next, allChainsAnswered])
    watch.close() // if no change has come, `next` now resolves with an empty page
    const page = await next
    return { changes: page.map((change) => keyChangeToJson(change)), positions: watch.positions }
  } finally {
    clearTimeout(waitTimer)
    watch.close()
  }
}

/** Returns a required field, which is given as text under `name`, or as base64 under `<name>Base64`. */
function bytesField(request: JsonObject, name: string): Bytes {
  const base64 = request[`${name}Base64`]
  if (base64 === undefined) return requireString(request[name], name)
  const decoded = typeof base64 === 'string' ? fromBase64(base64) : null
  if (decoded === null) throw badArgument(`${name}Base64 is not base64 with padding`)
  return decoded
}

const nullableBytesField = (request: JsonObject, name: string): Bytes | null =>
  request[name] === null ? null : bytesField(request, name)

const isStringList = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((item) => typeof item === 'string')

function requireString(value: unknown, name: string): string {
  if (typeof value === 'string') return value
  throw badArgument(`${name} is missing or not a string: give text as ${name}, or any bytes as ${name}Base64`)
}

type FieldTypes = Readonly<Record<string, 'number' | 'boolean'>>
type FieldValues<Types extends FieldTypes> = {
  [Name in keyof Types]?: Types[Name] extends 'number' ? number : boolean
}

/**
 * Returns those of the optional fields in `types` that the request has.
 * @throws {StoreError} `BAD_ARGUMENT` if a field has the wrong type.
 */
function optionalFields<const Types extends FieldTypes>(
  request: JsonObject,
  types: Types,
): FieldValues<Types> {
  const found: Record<string, unknown> = {}
  for (const [name, type] of Object.entries(types)) {
    const value = request[name]
    if (value === undefined) continue
    const fits = type === 'number' ? typeof value === 'number' : typeof value === 'boolean'
    if (!fits) throw badArgument(`${name} must be a ${type}`)
    found[name] = value
  }
  return found as FieldValues<Types>
}

const timeoutOption = (request: JsonObject): { timeoutMs?: number } =>
  optionalFields(request, { timeoutMs: 'number' })

/** Passes `consistency` on unchecked, because the client refuses a wrong value with `BAD_ARGUMENT`. */
const consistencyOption = (request: JsonObject): { consistency?: ConsistencyOption } =>
  request['consistency'] === undefined ? {} : { consistency: request['consistency'] as ConsistencyOption }

const badArgument = (message: string) => new StoreError('BAD_ARGUMENT', message)

/**
 * Parses a request, and refuses any field that would be ignored. Otherwise a write with a misspelt condition
 * would be executed unconditionally.
 *
 * @throws {StoreError} `BAD_ARGUMENT`.
 */
export function parseGatewayRequest({ fields }: NatsGatewayEndpoint, data: Uint8Array): JsonObject {
  const request = parseObject(data)
  const known = fields.flat()
  const unknown = Object.keys(request).find((name) => !known.includes(name))
  if (unknown !== undefined)
    throw badArgument(
      `there is no field ${JSON.stringify(unknown.slice(0, QUOTED_NAME_LENGTH_MAX))}; use any of ${known.join(', ')}`,
    )
  for (const choice of fields) {
    const given = typeof choice === 'string' ? [] : choice.filter((name) => name in request)
    if (given.length > 1) throw badArgument(`give only one of ${given.join(' and ')}`)
  }
  return request
}

/** Parses a JSON object. An empty message counts as an empty object. */
function parseObject(data: Uint8Array): JsonObject {
  if (data.length === 0) return {}
  if (!isUtf8(data))
    throw badArgument('the request is not UTF-8; give other bytes as keyBase64 and valueBase64')
  try {
    const request: unknown = JSON.parse(asBuffer(data).toString('utf8'))
    if (typeof request === 'object' && request !== null && !Array.isArray(request))
      return request as JsonObject
  } catch {
    // The error is thrown below.
  }
  throw badArgument('the request must be a JSON object, for example {"key":"greeting"}')
}
