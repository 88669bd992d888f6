/** The process that holds the quiet clients. It answers each order of quiet-clients.ts with one report. */
import { createSecureContext } from 'node:tls'
import { Redis } from 'ioredis'
import { type ConnectOptions, connect } from '../../client/connect.ts'
import { lookupForSocket } from '../../transport/name-lookup.ts'
import type { SentinelLogin } from './redis-connections.ts'

export type QuietClientsOrder =
  | { readonly type: 'open'; readonly native: ConnectOptions; readonly redis: SentinelLogin }
  /** Lets each client make one request. In a retry, only those do whose last request has failed. */
  | { readonly type: 'request'; readonly isRetry: boolean }

export interface QuietClientsReport {
  readonly clientCount: number
  /** The errors of the requests that have failed. */
  readonly errors: readonly string[]
}

/** Makes one request through one client. */
type Request = () => Promise<unknown>

const NATIVE_COUNT = 200
const REDIS_COUNT = 100
/** Each native client derives a key from its password, and Node.js has four threads for that. */
const BATCH = 4
const CONNECT_TIMEOUT_MS = 60_000
const WAIT_TIMEOUT_MS = 5000

const requests: Request[] = []
let failed: Request[] = []

process.on('disconnect', () => process.exit())
process.on('message', async (order: QuietClientsOrder) => {
  if (order.type === 'open') await openAll(order.native, order.redis)
  const errors = order.type === 'request' ? await sendAll(order.isRetry ? failed : requests) : []
  process.send?.({ clientCount: requests.length, errors } satisfies QuietClientsReport)
})

/** Each Redis client knows only one node. */
async function openAll(native: ConnectOptions, { sentinels, username, password, ca }: SentinelLogin) {
  const openNative = async (key: string) => {
    const client = await connect({ ...native, connectTimeoutMs: CONNECT_TIMEOUT_MS })
    requests.push(() => client.get(key, { timeoutMs: WAIT_TIMEOUT_MS }))
  }
  for (let first = 0; first < NATIVE_COUNT; first += BATCH)
    await Promise.all(Array.from({ length: BATCH }, (_, i) => openNative(`quiet:${first + i}`)))
  // A process runs only two lookups at a time, so a hundred clients that redial must share theirs.
  const tls = { secureContext: createSecureContext({ ca }), lookup: lookupForSocket }
  const options = { username, password, tls, socketTimeout: WAIT_TIMEOUT_MS, commandTimeout: WAIT_TIMEOUT_MS }
  for (let i = 0; i < REDIS_COUNT; i++) {
    const redis = new Redis({ ...sentinels[i % sentinels.length], ...options })
    redis.on('error', () => {}) // ignored, because the next request fails if the client stays disconnected
    requests.push(() => redis.ping())
  }
}

/** Returns the errors, and remembers the requests that have failed. */
async function sendAll(chosen: readonly Request[]): Promise<string[]> {
  const results = await Promise.allSettled(chosen.map((request) => request()))
  failed = chosen.filter((_, i) => results[i]?.status === 'rejected')
  return results.flatMap((result) => (result.status === 'rejected' ? `${result.reason}` : []))
}
