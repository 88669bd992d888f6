import type { CacheRefusal } from '../protocol/commands.ts'

/** Tells how well a cache or a mirror works. */
export interface CacheStats {
  /** The number of strong reads that were answered from memory. */
  readonly hits: number
  /** The number of strong reads that a server had to answer. */
  readonly misses: number
  /** A sentence that says why nothing new is cached at present, or null if caching is active. */
  readonly refusal: string | null
}

const REFUSALS = {
  off: 'the client was connected without the option cache',
  'no-gain': 'the keys are written or evicted before they are read again, so the client caches few of them',
  'locked-out': 'the servers refuse the user name or password of this client',
  'no-grant': 'the user may only read these keys; caching needs the grant read+cache, or the right to write',
  'late-connection':
    'this client has repeatedly kept writes waiting, so it reads from the servers for a while; its event loop is blocked, or it is too far away for `catenary settings --late-after`',
  'late-user': 'the clients of this user keep writes waiting, so new ones may not cache for a minute',
  crowd:
    'the head has as many mirrors as it can carry, so this one reads from the other replicas, and asks again from time to time',
} as const satisfies Record<CacheRefusal | 'off' | 'no-gain' | 'locked-out', string>

/** @internal */
export const describeCacheRefusal = (refusal: keyof typeof REFUSALS | null): string | null =>
  refusal === null ? null : REFUSALS[refusal]
