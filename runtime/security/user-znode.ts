/**
 * The znode `/catenary/users/<name>`: a user's grants and the records of the passwords. It is checked
 * carefully, because an operator may have written it by hand.
 */
import * as v from 'valibot'
import {
  type AccessGrant,
  CLUSTER_MEMBER_PRINCIPAL,
  grantFromText,
  grantToText,
} from '../../protocol/access.ts'
import { toBase64 } from '../../protocol/base64.ts'
import { countSchema, parseJsonWithSchema } from '../../protocol/json.ts'
import { KEY_BYTES_MAX } from '../../protocol/limits.ts'
import {
  PBKDF2_ITERATIONS_MAX,
  PBKDF2_ITERATIONS_MIN,
  SCRAM_KEY_BYTES,
  type ScramPasswordRecord,
} from '../../protocol/scram.ts'

export interface StoredPassword extends ScramPasswordRecord {
  /**
   * A random id, which only a *rotated* password has: one that `user passwd --keep-old` has set. It reuses the
   * salt of the previous one, so the id tells their tickets apart.
   */
  readonly id?: string | undefined
}

export interface UserZnode {
  readonly grants: readonly AccessGrant[]
  /** The record of the password (RFC 5802 §3), which can check it but does not reveal it. */
  readonly record: StoredPassword
  /** The password that `user passwd --keep-old` has kept. It has the salt and iterations of `record`. */
  readonly oldRecord?: StoredPassword | undefined
}

/** There is a limit because every server watches the znode of each user. */
export const USERS_MAX = 10_000
export const GRANTS_PER_USER_MAX = 64
const SALT_BYTES_MIN = 8
const SALT_BYTES_MAX = 64
/** Bounds the text before it is decoded. It is well above the base64 of the longest salt or key. */
const BASE64_LENGTH_MAX = 199

const USER_NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/

/** Returns the reason why a user name is not allowed, or null if it is allowed. */
export function whyInvalidUserName(name: string): string | null {
  if (name === CLUSTER_MEMBER_PRINCIPAL.name) return `${name} is reserved for the servers of the cluster`
  return USER_NAME_PATTERN.test(name)
    ? null
    : 'a name has 1 to 64 letters, digits, dots, dashes, underscores or @, and begins with a letter or a digit'
}

const grantSchema = v.pipe(
  v.string(),
  v.maxLength(KEY_BYTES_MAX),
  v.rawTransform(({ dataset, addIssue, NEVER }) => {
    const parsed = grantFromText(dataset.value)
    if (parsed === null) addIssue()
    return parsed ?? NEVER
  }),
)
const base64Schema = v.pipe(
  v.string(),
  v.maxLength(BASE64_LENGTH_MAX),
  v.regex(/^[A-Za-z0-9+/]+={0,2}$/),
  v.transform((text) => Buffer.from(text, 'base64')),
)
const userFields = {
  // If one grant is invalid, the whole user is rejected.
  grants: v.pipe(v.array(grantSchema), v.maxLength(GRANTS_PER_USER_MAX)),
  salt: v.pipe(base64Schema, v.minLength(SALT_BYTES_MIN), v.maxLength(SALT_BYTES_MAX)),
  iterations: v.pipe(countSchema, v.minValue(PBKDF2_ITERATIONS_MIN), v.maxValue(PBKDF2_ITERATIONS_MAX)),
}
const passwordFields = {
  storedKey: v.pipe(base64Schema, v.length(SCRAM_KEY_BYTES)),
  serverKey: v.pipe(base64Schema, v.length(SCRAM_KEY_BYTES)),
  isGenerated: v.optional(v.boolean()),
}
const rotatedPasswordSchema = v.object({ ...passwordFields, id: v.optional(v.string()) })
// Both shapes are stored. The fields of a password are nested only once it has been rotated.
const userSchema = v.union([
  v.object({
    ...userFields,
    password: rotatedPasswordSchema,
    oldPassword: v.optional(rotatedPasswordSchema),
  }),
  v.object({ ...userFields, ...passwordFields }),
])

/** Whether `user passwd --keep-old` has set a password of this user. */
const hasRotatedPassword = ({ record, oldRecord }: UserZnode): boolean =>
  record.id !== undefined || oldRecord !== undefined

/** Parses a user's znode. Returns null if it is invalid. */
export function userFromJson(json: string): UserZnode | null {
  const user = parseJsonWithSchema(userSchema, json)
  if (user === null) return null
  if ('password' in user) {
    const { grants, password, oldPassword, ...shared } = user
    return {
      grants,
      record: { ...shared, ...password },
      oldRecord: oldPassword && { ...shared, ...oldPassword },
    }
  }
  const { grants, ...record } = user
  return { grants, record }
}

export function userToJson(user: UserZnode): string {
  const { grants, record, oldRecord } = user
  const password = encodePassword(record)
  const oldPassword = oldRecord && encodePassword(oldRecord)
  return JSON.stringify({
    grants: grants.map(grantToText),
    salt: toBase64(record.salt),
    iterations: record.iterations,
    ...(hasRotatedPassword(user) ? { password, oldPassword } : password),
  })
}

const encodePassword = ({ storedKey, serverKey, isGenerated, id }: StoredPassword) => ({
  storedKey: toBase64(storedKey),
  serverKey: toBase64(serverKey),
  isGenerated,
  id,
})
