/** The kinds of client in the fleet. Each reconnects as its library does by default. */
import { Agent, request } from 'node:https'
import { createSecureContext, type SecureContext } from 'node:tls'
import { Redis } from 'ioredis'
import { connect } from '../../../client/index.ts'
import { DEFAULT_NODE_PORTS } from '../../../server/node/node-directory.ts'

export const KINDS = ['native', 'redis', 'http', 'mirror'] as const
export type Kind = (typeof KINDS)[number]

export interface Login {
  readonly hosts: readonly string[]
  readonly ca: string
  readonly password: string
}

/** One instance of an application. It reads and writes a key of its own. */
export interface FleetClient {
  read(): Promise<unknown>
  write(): Promise<unknown>
  close(): unknown
  /** Only a client with a mirror has this. */
  readonly marker?: {
    write(value: string): Promise<unknown>
    isInMemory(value: string): Promise<boolean>
  }
}

/** A request fails after this time, which is the default of the native client. */
export const TIMEOUT_MS = 10_000
export const USER = 'app'
const VALUE = 'v'.repeat(100)
/** An HTTP client has as many connections as a browser. Further requests wait in the client. */
const HTTP_SOCKETS_MAX = 6
/** Without an idle time of its own, Node.js ignores the one that the server announces. */
const HTTP_IDLE_MS = 600_000

export const OPEN_CLIENT: Record<Kind, (login: Login, id: number) => Promise<FleetClient>> = {
  async native(login, id) {
    const client = await connectNatively(login)
    const key = `native:${id}`
    return { read: () => client.get(key), write: () => client.put(key, VALUE), close: () => client.close() }
  },

  async mirror(login, id) {
    const client = await connectNatively(login)
    const view = client.view<string>('mirrored:')
    const mirror = await view.mirror()
    const isInMemory = async (value: string) => {
      const { hits } = mirror.stats
      return (
        mirror.peek('marker') === value && (await mirror.get('marker')) === value && mirror.stats.hits > hits
      )
    }
    return {
      read: () => mirror.get(`${id}`),
      write: () => view.put(`${id}`, VALUE),
      close: () => client.close(),
      marker: { write: (value) => view.put('marker', value), isInMemory },
    }
  },

  async redis(login, id) {
    const { host, secureContext } = chooseNode(login, id)
    const redis = new Redis({ host, username: USER, password: login.password, tls: { secureContext } })
    redis.on('error', () => {}) // Only the errors of requests are counted.
    const key = `redis:${id}`
    return { read: () => redis.get(key), write: () => redis.set(key, VALUE), close: () => redis.disconnect() }
  },

  async http(login, id) {
    const { host, secureContext } = chooseNode(login, id)
    const agent = new Agent({
      keepAlive: true,
      maxSockets: HTTP_SOCKETS_MAX,
      timeout: HTTP_IDLE_MS,
      secureContext,
    })
    const auth = `${USER}:${login.password}`
    const target = { agent, auth, host, port: DEFAULT_NODE_PORTS['http-port'], path: `/kv/http:${id}` }
    const send = (method: string, body?: string) =>
      new Promise((resolve, reject) => {
        const sent = request({ ...target, method, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
          if (response.statusCode !== 200) reject(new Error(`${response.statusCode}`))
          response
            .on('end', () => resolve(null))
            .on('error', reject)
            .resume()
        })
        sent.on('error', reject).end(body)
      })
    return { read: () => send('GET'), write: () => send('PUT', VALUE), close: () => agent.destroy() }
  },
}

function connectNatively({ hosts, ca, password }: Login) {
  const servers = hosts.map((host) => `${host}:${DEFAULT_NODE_PORTS.port}`)
  return connect({ servers, user: USER, password, tls: { ca } })
}

let sharedContext: SecureContext | null = null

/** Spreads the clients that know only one node evenly over the nodes. */
function chooseNode({ hosts, ca }: Login, id: number) {
  sharedContext ??= createSecureContext({ ca })
  return { host: hosts[id % hosts.length] ?? '', secureContext: sharedContext }
}
