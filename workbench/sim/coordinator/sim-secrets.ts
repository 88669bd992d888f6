import type { EnsembleCrypto, EnsembleIdentity } from '../../../coordinator/process/ensemble.ts'
import type { Rng } from '../kernel/rng.ts'

/** The size of a session's password, and of the ensemble's secret from which it is derived. */
const PASSWORD_BYTES = 16
// Multipliers that mix the bits of the hash.
const GOLDEN_RATIO_32 = 0x9e3779b1
const FNV_PRIME = 0x01000193

/**
 * Insecure replacements for the cryptography: seeded random numbers and a trivial hash. They are good enough
 * for a simulation.
 */
export function createSimSecrets(rng: Rng): EnsembleCrypto {
  return {
    newEnsemble: () => ({
      id: `ensemble-${rng.below(2 ** 32).toString(16)}`,
      secret: Uint8Array.from({ length: PASSWORD_BYTES }, () => rng.below(256)),
    }),
    passwordOf,
    isPasswordOf: (ensemble, session, password) =>
      password?.length === PASSWORD_BYTES &&
      passwordOf(ensemble, session).every((byte, n) => byte === password[n]),
  }
}

/** Derives a session's password: each byte is a hash of the session id and the secret up to that byte. */
function passwordOf({ secret }: EnsembleIdentity, session: bigint): Uint8Array {
  const low = Number(BigInt.asUintN(32, session))
  const high = Number(BigInt.asUintN(32, session >> 32n))
  let hash = low ^ Math.imul(high, GOLDEN_RATIO_32)
  return secret.slice(0, PASSWORD_BYTES).map((byte) => {
    hash = Math.imul(hash ^ byte, FNV_PRIME)
    return hash >>> 24
  })
}
