/**
 * The znode `/catenary/users/<name>`: a user's rights and the record of the password. It is checked
 * carefully, because an operator may have written it by hand.
 */
import * as v from 'valibot'
import {
  type AccessGrant,
  CLUSTER_MEMBER_PRINCIPAL,
  grantFromText,
  grantToText,
} from '../../protocol/access.ts'
import { countSchema, parseJsonWithSchema } from '../../protocol/json.ts'
import { KEY_BYTES_MAX } from '../../protocol/limits.ts'
import {
  PBKDF2_ITERATIONS_MAX,
  PBKDF2_ITERATIONS_MIN,
  type ScramPasswordRecord,
} from '../../protocol/scram.ts'

export interface UserZnode {
  readonly grants: readonly AccessGrant[]
  /** The record of the password (RFC 5802 §3), which can check it but does not reveal it. */
  readonly record: ScramPasswordRecord
}

export const GRANTS_PER_USER_MAX = 64
const SALT_BYTES_MIN = 8
const SALT_BYTES_MAX = 64
const KEY_BYTES = 32
const BASE64_LENGTH_MAX = 199

const NAME = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/

/** Returns the reason why a user name is not allowed, or null if it is allowed. */
export function whyInvalidUserName(name: string): string | null {
  if (name === CLUSTER_MEMBER_PRINCIPAL.name) return `${name} is reserved for the servers of the cluster`
  return NAME.test(name)
    ? null
    : 'a name has 1 to 64 letters, digits, dots, dashes, underscores or @, and begins with a letter or a digit'
}

const grant = v.pipe(
  v.string(),
  v.maxLength(KEY_BYTES_MAX),
  v.rawTransform(({ dataset, addIssue, NEVER }) => {
    const read = grantFromText(dataset.value)
    if (read === null) addIssue()
    return read ?? NEVER
  }),
)
const bytes = v.pipe(
  v.string(),
  v.maxLength(BASE64_LENGTH_MAX),
  v.regex(/^[A-Za-z0-9+/]+={0,2}$/),
  v.transform((text) => Buffer.from(text, 'base64')),
)
const userSchema = v.object({
  // The user's permissions. If one of them is invalid, the whole user is rejected.
  grants: v.pipe(v.array(grant), v.maxLength(GRANTS_PER_USER_MAX)),
  salt: v.pipe(bytes, v.minLength(SALT_BYTES_MIN), v.maxLength(SALT_BYTES_MAX)),
  iterations: v.pipe(countSchema, v.minValue(PBKDF2_ITERATIONS_MIN), v.maxValue(PBKDF2_ITERATIONS_MAX)),
  storedKey: v.pipe(bytes, v.length(KEY_BYTES)),
  serverKey: v.pipe(bytes, v.length(KEY_BYTES)),
  isGenerated: v.optional(v.boolean()),
})

/** Parses a user's znode. Returns null if it is invalid. */
export function userFromJson(json: string): UserZnode | null {
  const user = parseJsonWithSchema(userSchema, json)
  if (user === null) return null
  const { grants, ...record } = user
  return { grants, record }
}

export function userToJson({ grants, record }: UserZnode): string {
  const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64')
  return JSON.stringify({
    grants: grants.map(grantToText),
    salt: base64(record.salt),
    iterations: record.iterations,
    storedKey: base64(record.storedKey),
    serverKey: base64(record.serverKey),
    isGenerated: record.isGenerated,
  })
}
