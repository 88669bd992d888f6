import { createHmac, randomBytes, randomUUID, timingSafeEqual } from 'node:crypto'
import type { EnsembleCrypto, EnsembleIdentity } from './ensemble.ts'

const SECRET_BYTES = 32
/** The length of a session password in ZooKeeper's protocol. */
const PASSWORD_BYTES = 16

export const NODEJS_ENSEMBLE_CRYPTO: EnsembleCrypto = {
  newEnsemble: () => ({ id: randomUUID(), secret: randomBytes(SECRET_BYTES) }),
  passwordOf,
  isPasswordOf: (ensemble, session, password) =>
    password?.length === PASSWORD_BYTES && timingSafeEqual(password, passwordOf(ensemble, session)),
}

function passwordOf({ secret }: EnsembleIdentity, session: bigint): Uint8Array {
  const sessionBytes = Buffer.alloc(8)
  sessionBytes.writeBigInt64BE(session)
  return createHmac('sha256', secret).update(sessionBytes).digest().subarray(0, PASSWORD_BYTES)
}
