/**
 * `catenary/testing`: a real store for one test. A child process does all the work (test-store-process.ts),
 * and this file only sends it calls. It has no timer, so fake timers and a blocked event loop in the test do
 * not disturb the store.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { type Client, type ConnectOptions, connect } from '../../../client/index.ts'
import { resolvePackageFilePath } from '../../../runtime/package-file.ts'
import { refuseStoreOnWindows } from '../../../runtime/supported-systems.ts'
import {
  LOCAL_STORE_REPLICAS_MAX,
  type TestMember,
  type TestStoreIpcMethods,
  type TestStoreIpcReply,
  type TestStoreIpcRequest,
} from './test-store-messages.ts'

export type { TestMember }

export interface StartStoreOptions {
  /** The number of data servers, which form one chain: 1 to 7. A failover needs at least 2. Default: 1. */
  readonly replicas?: number
}

/** Names a member: by its name such as `n2`, by its role in the chain, or as `members` has returned it. */
export type MemberChoice = 'head' | 'middle' | 'tail' | (string & {}) | TestMember

/** A store that `startStore` has started. */
export interface TestStore extends AsyncDisposable {
  /** The URL for `connect`. It names all members, so it works as long as one of them runs. */
  readonly url: string
  /**
   * The URL for any Redis client. Each connection is passed on to a running member, as by a load balancer,
   * and breaks if that member is killed.
   */
  readonly redisUrl: string
  /** The URL for keys over HTTP, to which you append `/kv/KEY`. Connections are passed on as for `redisUrl`. */
  readonly httpUrl: string
  /** The `host:port` of the coordinator, for `catenary/coordinator` and other ZooKeeper clients. */
  readonly coordinatorAddress: string
  /** The temporary folder with the data. The logs are in its folder `logs`. */
  readonly directory: string
  /** Opens a client of this store. `stop` closes it. */
  connect(options?: Omit<ConnectOptions, 'servers'>): Promise<Client>
  /** Waits as `settled` does, and returns all data servers. The chain's members come first, head to tail. */
  members(): Promise<TestMember[]>
  /**
   * Kills a member with SIGKILL. It resolves when the process has ended, and does not wait for the failover.
   * So the test's next requests run during the failover. A role is resolved once the chain has settled.
   *
   * @returns the member's name, for `restart`.
   * @throws if there is no such member.
   */
  kill(member: MemberChoice): Promise<string>
  /**
   * Starts a member again, with its data and its ports, and waits as `settled` does. A member that still runs
   * is killed first. Without an argument, it starts all members that are down.
   *
   * @throws if there is no such member.
   */
  restart(member?: MemberChoice): Promise<void>
  /**
   * Waits until all running members serve in the chain, and the killed ones have left it. If the chain's last
   * member was killed, it resolves, too: the chain is then down until that member is restarted.
   *
   * @throws if that takes more than a minute, or a process has failed. The message quotes the logs.
   */
  settled(): Promise<void>
  /** Closes the clients of `connect`, ends all processes, and removes the folder. It may be called again. */
  stop(): Promise<void>
}

/**
 * Starts a new, empty store on free ports of 127.0.0.1 and in a temporary folder. Resolves when it serves.
 *
 * It is the store that runs in production, with synced writes, and each member is a process of its own. The
 * store does not keep the calling process alive, and ends with it, even if that process is killed.
 *
 * @throws {RangeError} if an option is unknown or out of range.
 *
 * @example
 * await using store = await startStore({ replicas: 3 })
 * const client = await store.connect()
 * await client.put('greeting', 'hello')
 * await store.kill('head')
 * assert.equal((await client.get('greeting'))?.text(), 'hello')
 */
export async function startStore(options: StartStoreOptions = {}): Promise<TestStore> {
  refuseStoreOnWindows()
  const replicas = replicasOf(options)
  const child = new TestStoreProcess()
  const info = await child.call('start', replicas).catch(async (error) => {
    await child.end()
    throw error
  })
  const clients: Client[] = []
  const stop = async () => {
    await Promise.allSettled(clients.splice(0).map((client) => client.close({ timeoutMs: 0 })))
    await child.end()
  }
  return {
    ...info,
    async connect(connectOptions = {}) {
      const client = await connect(info.url, connectOptions)
      clients.push(client)
      return client
    },
    members: () => child.call('members'),
    kill: (member) => child.call('kill', nameOf(member)),
    restart: (member) => child.call('restart', member === undefined ? null : nameOf(member)),
    settled: () => child.call('settled'),
    stop,
    [Symbol.asyncDispose]: stop,
  }
}

function replicasOf(options: StartStoreOptions): number {
  if (typeof options !== 'object' || options === null)
    throw new RangeError('startStore: give the options as an object, such as { replicas: 3 }')
  const { replicas = 1, ...others } = options
  const [unknown] = Object.keys(others)
  if (unknown !== undefined)
    throw new RangeError(`startStore: there is no option "${unknown}", only replicas`)
  if (!Number.isInteger(replicas) || replicas < 1 || replicas > LOCAL_STORE_REPLICAS_MAX)
    throw new RangeError(`startStore: replicas must be a whole number from 1 to ${LOCAL_STORE_REPLICAS_MAX}`)
  return replicas
}

const nameOf = (member: MemberChoice): string =>
  typeof member === 'object' && member !== null ? member.name : String(member)

/**
 * Variables that the store's processes do not inherit. They are meant for the test, or for another cluster:
 * `NODE_OPTIONS` may load a debugger or a compiler, and `CATENARY_...` would set options of the servers.
 */
const UNINHERITED_VARIABLES = /^(CATENARY_.*|NODE_OPTIONS|NODE_EXTRA_CA_CERTS)$/

/** The child process that runs the store. It keeps the test's process alive only while a call is pending. */
class TestStoreProcess {
  readonly #child: ChildProcess
  readonly #ended: Promise<void>
  readonly #pending = new Map<number, (reply: TestStoreIpcReply) => void>()
  #lastId = 0
  /** Why no call can be answered any more, or null. */
  #endReason: string | null = null

  constructor() {
    const inherited = Object.entries(process.env).filter(([name]) => !UNINHERITED_VARIABLES.test(name))
    this.#child = spawn(process.execPath, [resolvePackageFilePath('dist/bundle/test-store-process.js')], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      // Node.js copies NODE_V8_COVERAGE to a child even if `env` lacks it. An empty value prevents that.
      env: { ...Object.fromEntries(inherited), NODE_V8_COVERAGE: '' },
    })
    this.#child.on('message', (reply: TestStoreIpcReply) => this.#pending.get(reply.id)?.(reply))
    this.#ended = new Promise((resolve) => {
      const onEnd = (cause: unknown) => {
        this.#endReason ??= `the store's process has ended (${cause})`
        for (const [id, answer] of this.#pending) answer({ id, error: this.#endReason })
        resolve()
      }
      this.#child.on('exit', (status, signal) => onEnd(signal ?? `status ${status}`))
      this.#child.on('error', onEnd)
    })
  }

  async call<Call extends keyof TestStoreIpcMethods>(
    call: Call,
    ...[argument]: Parameters<TestStoreIpcMethods[Call]>
  ): Promise<Awaited<ReturnType<TestStoreIpcMethods[Call]>>> {
    if (this.#endReason !== null) throw new Error(`${call}: ${this.#endReason}`)
    const request: TestStoreIpcRequest = { id: ++this.#lastId, call, argument }
    const { result, error } = await new Promise<TestStoreIpcReply>((resolve) => {
      this.#pending.set(request.id, resolve)
      this.#child.channel?.ref()
      this.#child.ref()
      this.#child.send(request, () => {}) // if the channel is closed, 'exit' follows
    })
    this.#pending.delete(request.id)
    if (this.#pending.size === 0 && this.#endReason === null) {
      this.#child.channel?.unref()
      this.#child.unref()
    }
    if (error !== undefined) throw new Error(`${call}: ${error}`)
    return result as Awaited<ReturnType<TestStoreIpcMethods[Call]>>
  }

  async end(): Promise<void> {
    this.#endReason ??= 'the store was stopped'
    this.#child.ref()
    if (this.#child.connected) this.#child.disconnect()
    await this.#ended
  }
}
