/** Drives Redis libraries, HTTP and mirrors for the recording clients. */
import { Agent, request } from 'node:https'
import { text } from 'node:stream/consumers'
import { connect } from '../../client/connect.ts'
import type { KvInput } from '../../workbench/sim/checker/operations.ts'
import type { Machines } from './machine.ts'
import type { Driver, RecordedOperation } from './recording-client.ts'
import type { RedisConnection } from './redis-connections.ts'
import { drawRedisOperation, isCollectionKey, type RedisOperation } from './redis-operations.ts'

const WAIT_TIMEOUT_MS = 3000
/** The keys of all groups begin with a hash tag. */
const GROUP_PREFIX = '{'

export const redisDriver = (redis: RedisConnection): Driver<RedisOperation> => ({
  isReady: () => redis.isReady,
  draw: drawRedisOperation,
  perform: async ({ words, output }) => output(await redis.call(...words)),
  isDefinite: (message) => /^(TRYAGAIN|OOM) /.test(message),
  close: () => redis.close(),
})

interface HttpOperation extends RecordedOperation {
  readonly url: string
  readonly method: 'GET' | 'PUT' | 'DELETE'
  readonly body?: string
}

/** Sends each request to a random node, whether that is a member, a spare, or down. */
export function httpDriver({ nodes, logins }: Machines): Driver<HttpOperation> {
  const agent = new Agent({ keepAlive: true, ca: logins.ca })
  const send = ({ url, method, body }: HttpOperation) =>
    new Promise<[status: number | undefined, body: Promise<string>]>((resolve, reject) => {
      const options = {
        method,
        agent,
        auth: `app:${logins.app}`,
        signal: AbortSignal.timeout(WAIT_TIMEOUT_MS),
      }
      request(url, options, (response) => resolve([response.statusCode, text(response)]))
        .on('error', reject)
        .end(body)
    })
  return {
    isReady: () => true,
    draw(rng, { registers }, value) {
      const key = rng.pick(registers)
      const url = `https://${rng.pick(nodes).addressOf('http-port')}/kv/${encodeURIComponent(key)}`
      if (rng.chance(0.5)) return { url, method: 'GET', input: { f: 'get', key } }
      if (rng.chance(0.2)) return { url, method: 'DELETE', input: { f: 'delete', key } }
      return { url, method: 'PUT', body: value, input: { f: 'put', key, value } }
    },
    async perform(operation) {
      const [status, body] = await send(operation)
      const value = await body
      if (status !== 200 && !(status === 404 && !value.includes('"error"'))) throw new Error(value)
      return operation.method === 'GET' ? { found: status === 200 ? { value } : null } : {}
    },
    isDefinite: (message) => message.includes('"outcome":"definite"'),
    close: async () => agent.destroy(),
  }
}

/** Opens a mirror of all groups. It is never opened again, so it must survive every fault. */
async function openMirror(cluster: Machines) {
  const client = await cluster.repeat(() => connect(cluster.connectOptions))
  const codec = {
    encode: (value: string) => Buffer.from(value),
    decode: (bytes: Uint8Array) => new TextDecoder().decode(bytes),
  }
  return { client, mirror: await cluster.repeat(() => client.view(GROUP_PREFIX, { codec }).mirror()) }
}

type OperationOf<Name extends KvInput['f']> = { readonly input: Extract<KvInput, { f: Name }> }

/** Reads single keys from a mirror. */
async function mirrorDriver(cluster: Machines): Promise<Driver<OperationOf<'get'>>> {
  const { client, mirror } = await openMirror(cluster)
  return {
    isReady: () => true,
    draw: (rng, { registers }) => ({ input: { f: 'get', key: rng.pick(registers) } }),
    async perform({ input: { key } }) {
      const value = await mirror.get(key.slice(GROUP_PREFIX.length), { timeoutMs: WAIT_TIMEOUT_MS })
      return { found: value === null ? null : { value } }
    },
    isDefinite: () => true,
    close: () => client.close(),
  }
}

/** Reads all registers of a group from an index that only a mirror's events feed, as client/README.md advises. */
async function indexDriver(cluster: Machines): Promise<Driver<OperationOf<'multi-get'>>> {
  const { client, mirror } = await openMirror(cluster)
  const index = new Map<string, string | null>()
  const rebuild = () => {
    index.clear()
    for (const key of mirror.keys()) if (!isCollectionKey(key)) index.set(key, mirror.peek(key))
  }
  rebuild()
  mirror.on('reset', rebuild)
  mirror.on('change', ({ key, value, deleted }) => (deleted ? index.delete(key) : index.set(key, value)))
  return {
    isReady: () => true,
    draw: (_, { registers }) => ({ input: { f: 'multi-get', keys: [...registers] } }),
    async perform({ input: { keys } }) {
      await mirror.sync({ timeoutMs: WAIT_TIMEOUT_MS })
      const values = keys.map((key) => index.get(key.slice(GROUP_PREFIX.length)) ?? null)
      return { values: values.map((value) => (value === null ? null : { value })) }
    },
    isDefinite: () => true,
    close: () => client.close(),
  }
}

/** The clients that only read, by their names in the history. */
export const READING_DRIVERS = { mirror: mirrorDriver, index: indexDriver } as const
