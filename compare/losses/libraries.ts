/** Client libraries as applications use them: with their default options. */
import { connect } from '../../client/index.ts'
import { loadPackage } from '../../sim/local-cluster/optional-package.ts'

export interface Witness {
  /** Adds the mark to what the key holds, or writes it where the store cannot add. */
  write(key: string, mark: string): Promise<unknown>
  /** Reads the key; null where it holds nothing. */
  read(key: string): Promise<string | null>
  close(): Promise<unknown> | unknown
}

export interface Library {
  /** The name that its users know. */
  readonly name: string
  /** Whether `write` adds to a value, so that a write that was done twice shows. */
  readonly appends: boolean
  /** The step that is needed before it can be opened; null: nothing. Absent: `open` says it. */
  missing?(): string | null
  open(endpoints: readonly string[]): Promise<Witness>
}

/** Begins the keys at stores with slots, so that one leader takes all writes. */
export const TAG = '{losses}'

const split = (endpoint: string) => {
  const [host = '', port = ''] = endpoint.split(':')
  return { host, port: Number(port) }
}

const load = loadPackage<Loaded>

/** These packages are no dependencies, so their types are not there either. */
// biome-ignore lint/suspicious/noExplicitAny: what other packages export.
type Loaded = any

export const catenaryClient: Library = {
  name: 'catenary',
  appends: true,
  async open(servers) {
    const client = await connect({ servers: [...servers] })
    return {
      write: (key, mark) => client.append(key, mark),
      read: async (key) => {
        const found = await client.get(key)
        return found === null ? null : Buffer.from(found.value).toString()
      },
      close: () => client.close(),
    }
  },
}

const redisWitness = (client: Loaded, close: () => unknown): Witness => ({
  write: (key, mark) => client.append(TAG + key, mark),
  read: async (key) => (await client.get(TAG + key))?.toString() ?? null,
  close,
})

export const REDIS_LIBRARIES: readonly Library[] = [
  {
    name: 'ioredis',
    appends: true,
    async open(endpoints) {
      const { Cluster } = await load('ioredis')
      const client = new Cluster(endpoints.map(split))
      client.on('error', () => {})
      return redisWitness(client, () => client.disconnect())
    },
  },
  {
    name: 'redis',
    appends: true,
    async open(endpoints) {
      const { createCluster } = await load('redis')
      const rootNodes = endpoints.map((endpoint) => ({ url: `redis://${endpoint}` }))
      const client = createCluster({ rootNodes })
      client.on('error', () => {})
      await client.connect()
      return redisWitness(client, () => client.destroy())
    },
  },
  {
    name: '@valkey/valkey-glide',
    appends: true,
    async open(endpoints) {
      const { GlideClusterClient, Logger } = await load('@valkey/valkey-glide')
      Logger.setLoggerConfig('off')
      const client = await GlideClusterClient.createClient({ addresses: endpoints.map(split) })
      return redisWitness(client, () => client.close())
    },
  },
]

export const etcd3: Library = {
  name: 'etcd3',
  appends: false,
  async open(endpoints) {
    const { Etcd3 } = await load('etcd3')
    const client = new Etcd3({ hosts: endpoints.map((endpoint) => `http://${endpoint}`) })
    return {
      write: (key, mark) => client.put(key).value(mark),
      read: (key) => client.get(key).string(),
      close: () => client.close(),
    }
  },
}

export const natsKv: Library = {
  name: 'nats',
  appends: false,
  async open(endpoints) {
    const { connect: connectNats, StringCodec } = await load('nats')
    const connection = await connectNats({ servers: [...endpoints] })
    const bucket = await connection.jetstream().views.kv('bench', { bindOnly: true })
    const text = StringCodec()
    return {
      write: (key, mark) => bucket.put(key, text.encode(mark)),
      read: async (key) => (await bucket.get(key))?.string() ?? null,
      close: () => connection.close(),
    }
  },
}

export const nodeZookeeper: Library = {
  name: 'node-zookeeper-client',
  appends: false,
  async open(endpoints) {
    const loaded = await load('node-zookeeper-client')
    const client = (loaded.default ?? loaded).createClient(endpoints.join(','))
    await new Promise<void>((resolve) => {
      client.once('connected', resolve)
      client.connect()
    })
    const ask = (begin: (done: (error: Error | null, answer: unknown) => void) => void) =>
      new Promise((resolve, reject) => begin((error, answer) => (error ? reject(error) : resolve(answer))))
    return {
      write: (key, mark) => ask((done) => client.create(`/${key}`, Buffer.from(mark), done)),
      read: (key) =>
        ask((done) => client.getData(`/${key}`, done)).then(String, (error) => {
          if (error.name === 'NO_NODE') return null
          throw error
        }),
      close: () => client.close(),
    }
  },
}
