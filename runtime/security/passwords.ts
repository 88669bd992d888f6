/** Stores passwords as SCRAM records (protocol/scram.ts), which can also check a password in plain text. */

import { pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto'
import { promisify } from 'node:util'
import { hasGeneratedForm } from '../../protocol/generated-password.ts'
import {
  createScramPasswordRecord,
  DEFAULT_PBKDF2_ITERATIONS,
  SCRAM_KEY_BYTES,
  type ScramPasswordRecord,
} from '../../protocol/scram.ts'
import { NODE_SCRAM_CRYPTO } from '../../transport/node-scram.ts'

/** Runs PBKDF2 in a pool thread, so that it does not block the event loop. */
const pbkdf2Async = promisify(pbkdf2)

const SALT_BYTES = 16

/** Returns what is stored for a new password: a SCRAM record with a new random salt. */
export function newPasswordRecord(
  password: string,
  iterations = DEFAULT_PBKDF2_ITERATIONS,
): Promise<ScramPasswordRecord> {
  return hashPassword(password, { salt: randomBytes(SALT_BYTES), iterations })
}

/** A dummy password record, which is checked when the user name is unknown. No password matches it. */
export const DUMMY_PASSWORD_RECORD: ScramPasswordRecord = {
  salt: randomBytes(SALT_BYTES),
  iterations: DEFAULT_PBKDF2_ITERATIONS,
  storedKey: randomBytes(SCRAM_KEY_BYTES),
  serverKey: randomBytes(SCRAM_KEY_BYTES),
}

/** Whether two records were made from the same password, salt and iterations. */
export const isSamePassword = (one: ScramPasswordRecord, other: ScramPasswordRecord): boolean =>
  timingSafeEqual(one.storedKey, other.storedKey)

/** Returns the record of a password for a given salt. That takes tens of milliseconds of CPU time. */
export async function hashPassword(
  password: string,
  { salt, iterations }: Pick<ScramPasswordRecord, 'salt' | 'iterations'>,
): Promise<ScramPasswordRecord> {
  const salted = await pbkdf2Async(password, salt, iterations, SCRAM_KEY_BYTES, 'sha256')
  const record = createScramPasswordRecord(NODE_SCRAM_CRYPTO, { salted, salt, iterations })
  return hasGeneratedForm(password) ? { ...record, isGenerated: true } : record
}
