/**
 * Limits how fast one network can try ZooKeeper's `digest` logins. Such a login always succeeds, and only a
 * later request shows whether an access list names it. So every distinct digest counts, right or wrong. An
 * application repeats one digest, and a guesser needs many.
 */
import { hasGeneratedForm } from '../../protocol/generated-password.ts'
import { aclDigestId } from '../../protocol/zookeeper/digest.ts'
import { networkOfAddress } from '../../transport/per-address-limiter.ts'

/** One network (an IPv4 address or an IPv6 /64) may try this many distinct digests in a period. */
const DIGESTS_PER_NETWORK_MAX = 16
const PERIOD_MS = 1000

export class DigestLoginLimiter {
  /** The digests of each network's current period, the oldest period first. */
  readonly #periods = new Map<string, { readonly endMs: number; readonly digests: Set<string> }>()

  /**
   * Counts a login. Returns false if it has to wait. A login with a generated password never waits, because
   * such a password cannot be guessed. The cluster's own processes use one.
   * @param login - `user:password`.
   */
  admits(address: string, login: Uint8Array, nowMs: number): boolean {
    const text = new TextDecoder().decode(login)
    if (hasGeneratedForm(text.slice(text.indexOf(':') + 1))) return true
    for (const [network, { endMs }] of this.#periods) {
      if (endMs > nowMs) break
      this.#periods.delete(network)
    }
    const network = networkOfAddress(address)
    const period = this.#periods.get(network) ?? { endMs: nowMs + PERIOD_MS, digests: new Set() }
    this.#periods.set(network, period)
    const digest = aclDigestId(login)
    if (period.digests.size < DIGESTS_PER_NETWORK_MAX) period.digests.add(digest)
    return period.digests.has(digest)
  }
}
