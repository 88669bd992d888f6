/**
 * Implements the methods of `CoordinatorClient`. Each checks its arguments and turns them into a request of
 * ZooKeeper's protocol, which `session.ts` sends. As in ZooKeeper, a *server* here is a coordinator.
 */
import { unreachable } from '../../protocol/invariants.ts'
import { isBytes } from '../../protocol/is-bytes.ts'
import { ZK_ERRORS } from '../../protocol/zookeeper/errors.ts'
import type { MultiOp, MultiResult } from '../../protocol/zookeeper/multi.ts'
import {
  ADD_WATCH_MODES,
  ANY_VERSION,
  LINEARIZABLE_SYNC_PATHS,
  WATCHER_TYPES,
  type ZkRequestOfOp,
} from '../../protocol/zookeeper/ops.ts'
import type { Acl, Stat } from '../../protocol/zookeeper/records.ts'
import { normalizedChroot, parseCoordinatorAddresses } from './addresses.ts'
import type {
  AddWatchOptions,
  CallOptions,
  CoordinatorClient,
  CoordinatorOptions,
  CoordinatorState,
  CreateOptions,
  Identity,
  MultiStep,
  MultiStepResult,
  Reconfiguration,
  SessionInfo,
  Stop,
  WatchCallback,
  WatchOption,
  Znode,
  ZnodeAcl,
  ZnodeData,
} from './api.ts'
import { buildCreateZnodeOperation, OPEN_ACL_UNSAFE } from './create-operation.ts'
import { CoordinatorError, coordinatorErrorFromWireCode, isCoordinatorError } from './errors.ts'
import {
  ADD_WATCH_OPTION_FIELDS,
  checkCoordinatorOptionFields,
  checkMultiTransactionStep,
  RECONFIG_FIELDS,
  ZNODE_CALL_OPTION_FIELDS,
  ZNODE_CREATE_OPTION_FIELDS,
  ZNODE_WATCH_OPTION_FIELDS,
} from './option-fields.ts'
import type { SessionPlatform } from './platform.ts'
import { readOnEveryChange } from './read-on-change.ts'
import { type CallNameAndSignal, CoordinatorSession } from './session.ts'
import type { OneShotWatchKind, PersistentWatchKind } from './watch-table.ts'

const DEFAULT_SESSION_TIMEOUT_MS = 6_000
/** The error of a `multi` names at most this many of its steps. */
const NAMED_STEPS_MAX = 8
const NO_DATA = new Uint8Array(0)
const encoder = new TextEncoder()

/**
 * Opens a session like `coordinator()` in `client.ts`, but takes the clock, random numbers and network from
 * `platform`. So it also runs without Node.js, for example in the simulator.
 *
 * @throws {CoordinatorError} `BAD_ARGUMENTS`: `servers` or `chroot` is malformed.
 */
export function openCoordinatorClient(
  options: CoordinatorOptions,
  platform: SessionPlatform,
): CoordinatorClient {
  const { servers } = options
  const parseServers = () => parseCoordinatorAddresses(typeof servers === 'function' ? servers() : servers)
  const chrootInServers = parseServers().chroot
  const chroot = options.chroot === undefined ? chrootInServers : normalizedChroot(options.chroot)
  const session = new CoordinatorSession({
    platform,
    addresses: () => parseServers().addresses,
    sessionTimeoutMs: options.sessionTimeoutMs ?? DEFAULT_SESSION_TIMEOUT_MS,
    renewExpired: options.renewExpired ?? false,
    chroot,
  })
  const client = new SessionClient({ session, chroot, acl: options.acl ?? OPEN_ACL_UNSAFE, platform })
  // A failed login is ignored here. The application still notices it, because the requests that need the
  // login fail too.
  for (const { scheme, auth } of options.auth ?? []) client.addAuth(scheme, auth).catch(() => {})
  return client
}

/**
 * Keeps a session alive during long work that blocks the event loop. Call it many times a second. It is not a
 * method of `CoordinatorClient`, because it is not public. It ignores other implementations of that type.
 */
export function keepSessionAlive(client: CoordinatorClient): void {
  if (client instanceof SessionClient) client.keepAlive()
}

/**
 * Sends a `sync`, and returns whether the server says that it was linearizable. Like `keepSessionAlive`, it
 * is not public. For another implementation of `CoordinatorClient`, it sends nothing and returns false.
 */
export async function tryLinearizableSync(client: CoordinatorClient): Promise<boolean> {
  return client instanceof SessionClient && client.tryLinearizableSync()
}

class SessionClient implements CoordinatorClient {
  readonly #session: CoordinatorSession
  readonly #chroot: string
  /** The ACL of a new znode, unless the call names one. */
  readonly #defaultAcl: readonly Acl[]
  readonly platform: SessionPlatform

  constructor(options: {
    readonly session: CoordinatorSession
    readonly chroot: string
    readonly acl: readonly Acl[]
    readonly platform: SessionPlatform
  }) {
    this.#session = options.session
    this.#chroot = options.chroot
    this.#defaultAcl = options.acl
    this.platform = options.platform
  }

  get state(): CoordinatorState {
    return this.#session.state
  }

  get session(): SessionInfo {
    return this.#session.info
  }

  onState(listener: (state: CoordinatorState) => void): Stop {
    return this.#session.onState(listener)
  }

  keepAlive(): void {
    this.#session.keepAlive()
  }

  renew(): void {
    this.#session.renew()
  }

  close(): Promise<void> {
    return this.#session.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  create(path: string, data: ZnodeData, options: CreateOptions & CallOptions = {}): Promise<string> {
    return rejectIfThrows(() => {
      const call = checkCall(`create ${path}`, options, {
        ...ZNODE_CREATE_OPTION_FIELDS,
        ...ZNODE_CALL_OPTION_FIELDS,
      })
      const { type, ...request } = this.#createOperation(path, data, options)
      return this.#session.request(type, request, call, (response) => this.#clientPath(response.path))
    })
  }

  async ensurePath(
    path: string,
    options: Pick<CreateOptions, 'container'> & CallOptions = {},
  ): Promise<void> {
    checkCoordinatorOptionFields('ensurePath', options, {
      ...ZNODE_CALL_OPTION_FIELDS,
      container: ['boolean'],
    })
    const { signal } = options
    const names = path.split('/').filter((name) => name !== '')
    for (let depth = 1; depth <= names.length; depth++) {
      const subpath = `/${names.slice(0, depth).join('/')}`
      try {
        await this.create(subpath, null, options)
      } catch (error) {
        if (isCoordinatorError(error, 'NODE_EXISTS')) continue
        // The parent was an empty container, and has just been deleted. Begin again at the top.
        if (isCoordinatorError(error, 'NO_NODE') && depth > 1) depth = 0
        // The server checks permissions before existence, so NO_AUTH may be returned for a znode that exists.
        else if (!isCoordinatorError(error, 'NO_AUTH') || (await this.exists(subpath, { signal })) === null)
          throw error
      }
    }
  }

  delete(path: string, ...rest: VersionAndOptions): Promise<void> {
    return rejectIfThrows(() => {
      const { version, options } = parseVersionAndOptions(rest)
      const request = { path: this.#serverPath(path), version }
      return this.#session.request('delete', request, checkCall(`delete ${path}`, options), () => undefined)
    })
  }

  exists(path: string, options: WatchOption = {}): Promise<Stat | null> {
    return rejectIfThrows(() => {
      const serverPath = this.#serverPath(path)
      const oneShot = this.#prepareWatch(path, options)
      return this.#session.request<'exists', Stat | null>(
        'exists',
        { path: serverPath, watch: oneShot.needsServerWatch },
        { what: `exists ${path}`, signal: options.signal },
        ({ stat }) => {
          oneShot.addToTable('data')
          return stat
        },
        (error) => {
          if (error.code !== 'NO_NODE') throw error
          oneShot.addToTable('exist')
          return null
        },
      )
    })
  }

  getData(path: string, options: WatchOption = {}): Promise<Znode> {
    return rejectIfThrows(() => {
      const serverPath = this.#serverPath(path)
      const oneShot = this.#prepareWatch(path, options)
      const request = { path: serverPath, watch: oneShot.needsServerWatch }
      return this.#session.request(
        'getData',
        request,
        { what: `getData ${path}`, signal: options.signal },
        ({ data, stat }) => {
          oneShot.addToTable('data')
          return { data: data ?? NO_DATA, stat }
        },
      )
    })
  }

  /**
   * Checks the options of a read, and prepares the one-shot watch that it may ask for. If the path already
   * has a persistent watch, the read sets no watch at the server. The client then fires the one-shot watch
   * itself, when the persistent watch gets an event.
   *
   * @returns whether the read must set a watch at the server, and a function to call when its reply arrives.
   */
  #prepareWatch(path: string, options: WatchOption) {
    checkCoordinatorOptionFields(`reading ${path}`, options, ZNODE_WATCH_OPTION_FIELDS)
    const serverPath = this.#serverPath(path)
    const { watch, signal } = options
    const { watches } = this.#session
    const needsServerWatch = watch !== undefined && !watches.isCovered(serverPath)
    return {
      needsServerWatch,
      addToTable: (kind: OneShotWatchKind) => {
        if (watch === undefined || signal?.aborted) return
        watches.add(kind, serverPath, watch)
        // If the persistent watch was stopped during the read, the server needs this watch after all.
        if (!needsServerWatch && !watches.isCovered(serverPath)) this.#session.registerWatches(serverPath)
      },
    }
  }

  setData(path: string, data: ZnodeData, ...rest: VersionAndOptions): Promise<Stat> {
    return rejectIfThrows(() => {
      const { version, options } = parseVersionAndOptions(rest)
      const request = { path: this.#serverPath(path), data: encodeData(data), version }
      return this.#session.request(
        'setData',
        request,
        checkCall(`setData ${path}`, options),
        ({ stat }) => stat,
      )
    })
  }

  getChildren(path: string, options: WatchOption = {}): Promise<readonly string[]> {
    return rejectIfThrows(() => {
      const serverPath = this.#serverPath(path)
      const oneShot = this.#prepareWatch(path, options)
      const request = { path: serverPath, watch: oneShot.needsServerWatch }
      return this.#session.request(
        'getChildren',
        request,
        { what: `getChildren ${path}`, signal: options.signal },
        ({ children }) => {
          oneShot.addToTable('child')
          return children
        },
      )
    })
  }

  reconfig(change: Reconfiguration, options: CallOptions = {}): Promise<Znode> {
    return rejectIfThrows(() => {
      checkCoordinatorOptionFields('reconfig', change, RECONFIG_FIELDS)
      const { joining = '', leaving = '', version = ANY_VERSION } = change
      const request = { joining, leaving, newMembers: '', currentConfigId: version }
      return this.#session.request('reconfig', request, checkCall('reconfig', options), ({ data, stat }) => ({
        data: data ?? NO_DATA,
        stat,
      }))
    })
  }

  sync(path = '/', options: CallOptions = {}): Promise<void> {
    return rejectIfThrows(() => {
      const request = { path: this.#serverPath(path) }
      return this.#session.request('sync', request, checkCall(`sync ${path}`, options), () => undefined)
    })
  }

  tryLinearizableSync(): Promise<boolean> {
    const { request, reply } = LINEARIZABLE_SYNC_PATHS
    return this.#session.request('sync', { path: request }, { what: 'sync' }, ({ path }) => path === reply)
  }

  multi(steps: readonly MultiStep[], options: CallOptions = {}): Promise<readonly MultiStepResult[]> {
    return rejectIfThrows(() => {
      const ops = steps.map((step) => this.#multiOp(step))
      const named = steps.slice(0, NAMED_STEPS_MAX).map(({ type, path }) => `${type} ${path}`)
      const what = `multi of ${named.join(', ')}${steps.length > NAMED_STEPS_MAX ? ' and more' : ''}`
      return this.#session.request('multi', { ops }, checkCall(what, options), ({ results }) => {
        throwIfMultiFailed(results, what)
        return results.map((result) => this.#stepResult(result))
      })
    })
  }

  async addWatch(path: string, deliver: WatchCallback, options: AddWatchOptions = {}): Promise<Stop> {
    checkCoordinatorOptionFields('addWatch', options, ADD_WATCH_OPTION_FIELDS)
    const serverPath = this.#serverPath(path)
    const kind = options.recursive ? 'persistentRecursive' : 'persistent'
    const { watches } = this.#session
    // Callbacks are kept in a set. Wrap the function, so that adding it twice creates two separate watches.
    const callback: WatchCallback = (event) => deliver(event)
    // At Apache ZooKeeper, a new watch would replace a recursive watch of the same path. So if the path has a
    // recursive watch, ask for that kind again.
    const hasRecursiveWatch = () => watches.isCovered(serverPath, ['persistentRecursive'])
    const serverKind = hasRecursiveWatch() ? 'persistentRecursive' : kind
    const endAdding = watches.beginAdding(kind, serverPath)
    try {
      return await this.#session.request(
        'addWatch',
        { path: serverPath, mode: ADD_WATCH_MODES[serverKind] },
        { what: `addWatch ${path}`, signal: options.signal },
        () => {
          endAdding()
          watches.add(kind, serverPath, callback)
          // If the recursive watch was stopped meanwhile, the server still needs this watch.
          if (serverKind !== kind && !hasRecursiveWatch()) this.#session.registerWatches(serverPath)
          const stop = () => this.#stopWatch(kind, serverPath, callback)
          if (options.signal?.aborted) stop() // the call was rejected, so the caller never gets `stop`
          return stop
        },
        (error) => {
          endAdding()
          throw error
        },
      )
    } finally {
      endAdding() // if the connection broke, neither callback above has run
    }
  }

  /** Removes one callback of a persistent watch. After the last one, the watch is removed at the server. */
  #stopWatch(kind: PersistentWatchKind, serverPath: string, callback: WatchCallback): void {
    const { watches } = this.#session
    const wasLast = watches.remove(kind, serverPath, callback) && !watches.isCovered(serverPath, [kind])
    if (wasLast) this.#removeWatchAtServer(kind, serverPath)
  }

  /**
   * Removes a persistent watch at the server. Apache ZooKeeper 3.8 cannot remove such a watch. It keeps
   * sending the watch's events, and we ignore them.
   */
  #removeWatchAtServer(kind: PersistentWatchKind, path: string): void {
    if (this.state !== 'connected') return // the server forgets watches with the connection
    const { watches } = this.#session
    const endRemoving = kind === 'persistentRecursive' ? watches.beginRemoving(path) : () => {}
    // No caller waits for these requests. So a refusal or a lost connection only ends the removal.
    const send = <Name extends 'addWatch' | 'removeWatches'>(
      name: Name,
      request: Omit<ZkRequestOfOp<Name>, 'type'>,
    ) =>
      this.#session
        .request(name, request, { what: `${name} ${path}` }, endRemoving, endRemoving)
        .catch((error: unknown) => {
          endRemoving()
          if (!isCoordinatorError(error)) this.platform.onBug(error)
        })
    // The other watches of this path are not registered at the server, because they used the events of the
    // persistent watch that is being removed. So register them now.
    if (watches.isCovered(path, ['persistent']))
      void send('addWatch', { path, mode: ADD_WATCH_MODES.persistent })
    else this.#session.registerWatches(path)
    void send('removeWatches', { path, watcherType: WATCHER_TYPES[kind] })
  }

  getAcl(path: string, options: CallOptions = {}): Promise<ZnodeAcl> {
    return rejectIfThrows(() => {
      const request = { path: this.#serverPath(path) }
      const call = checkCall(`getAcl ${path}`, options)
      return this.#session.request('getACL', request, call, ({ acl, stat }) => ({ acl, stat }))
    })
  }

  setAcl(path: string, acl: readonly Acl[], ...rest: VersionAndOptions): Promise<Stat> {
    return rejectIfThrows(() => {
      const { version, options } = parseVersionAndOptions(rest)
      const request = { path: this.#serverPath(path), acl, version }
      const call = checkCall(`setAcl ${path}`, options)
      return this.#session.request('setACL', request, call, ({ stat }) => stat)
    })
  }

  addAuth(scheme: string, auth: string | Uint8Array): Promise<void> {
    return rejectIfThrows(() => {
      return this.#session.addAuth(scheme, typeof auth === 'string' ? encoder.encode(auth) : auth)
    })
  }

  whoAmI(options: CallOptions = {}): Promise<readonly Identity[]> {
    return rejectIfThrows(() => {
      const call = checkCall('whoAmI', options)
      return this.#session.request('whoAmI', {}, call, ({ identities }) => identities)
    })
  }

  getEphemerals(prefix = '/', options: CallOptions = {}): Promise<readonly string[]> {
    return rejectIfThrows(() => {
      const request = { prefix: this.#serverPath(prefix) }
      return this.#session.request(
        'getEphemerals',
        request,
        checkCall(`getEphemerals ${prefix}`, options),
        ({ paths }) => paths.map((path) => this.#clientPath(path)),
      )
    })
  }

  getAllChildrenNumber(path: string, options: CallOptions = {}): Promise<number> {
    return rejectIfThrows(() => {
      const request = { path: this.#serverPath(path) }
      return this.#session.request(
        'getAllChildrenNumber',
        request,
        checkCall(`getAllChildrenNumber ${path}`, options),
        ({ total }) => total,
      )
    })
  }

  watchData(path: string, deliver: (znode: Znode | null) => void): Stop {
    return this.#keepReading(path, (watch) => this.getData(path, { watch }), deliver)
  }

  watchChildren(path: string, deliver: (children: readonly string[] | null) => void): Stop {
    return this.#keepReading(
      path,
      (watch) => this.getChildren(path, { watch }),
      (children) => deliver(children && [...children].sort()),
    )
  }

  /** Delivers the result of `read` now and after every change, or null while the znode is missing. */
  #keepReading<Value>(
    path: string,
    read: (watch: WatchCallback) => Promise<Value>,
    deliver: (value: Value | null) => void,
  ): Stop {
    const readUnlessMissing = async (watch: WatchCallback): Promise<Value | null> => {
      for (;;) {
        try {
          return await read(watch)
        } catch (error) {
          if (!isCoordinatorError(error, 'NO_NODE')) throw error
        }
        // The znode is missing, so watch for its creation with `exists`. If it was created since the read,
        // loop and read it. Setting the same watch twice is harmless.
        if ((await this.exists(path, { watch })) === null) return null
      }
    }
    return readOnEveryChange({
      read: readUnlessMissing,
      deliver,
      onBug: this.platform.onBug,
      onState: (listener) => this.onState(listener),
    })
  }

  /** Returns the full path at the server, which begins with the chroot. */
  #serverPath(path: string): string {
    if (!path.startsWith('/'))
      throw new CoordinatorError('BAD_ARGUMENTS', `a path must start with "/", but is "${path}"`)
    return path === '/' ? this.#chroot || '/' : this.#chroot + path
  }

  /** Returns the path that the application sees, without the chroot. */
  #clientPath(serverPath: string): string {
    return serverPath.slice(this.#chroot.length) || '/'
  }

  #createOperation(path: string, data: ZnodeData, options: CreateOptions) {
    const { acl = this.#defaultAcl } = options
    return buildCreateZnodeOperation(this.#serverPath(path), encodeData(data), { ...options, acl })
  }

  #multiOp(step: MultiStep): MultiOp {
    checkMultiTransactionStep(step)
    const path = this.#serverPath(step.path)
    switch (step.type) {
      case 'create':
        return this.#createOperation(step.path, step.data, step)
      case 'delete':
        return { type: 'delete', path, version: checkVersion(step.version ?? ANY_VERSION) }
      case 'setData':
        return {
          type: 'setData',
          path,
          data: encodeData(step.data),
          version: checkVersion(step.version ?? ANY_VERSION),
        }
      case 'check':
        return { type: 'check', path, version: checkVersion(step.version) }
      default:
        return unreachable(step)
    }
  }

  #stepResult(result: MultiResult): MultiStepResult {
    if ('path' in result) return { path: this.#clientPath(result.path) }
    return result.type === 'setData' ? { stat: result.stat } : null
  }
}

/**
 * Runs `send` at once and returns its promise. If `send` throws, as it does for invalid arguments, returns a
 * rejected promise. An `async` method would do that too, but its promise would settle after those of later
 * requests. They must settle in the order of the requests.
 */
function rejectIfThrows<Result>(send: () => Promise<Result>): Promise<Result> {
  try {
    return send()
  } catch (error) {
    return Promise.reject(error)
  }
}

/**
 * Checks the options of a call, and returns its name and its abort signal.
 *
 * @param what - the name of the call in error messages, such as `delete /a`.
 */
function checkCall(what: string, options: CallOptions, fields = ZNODE_CALL_OPTION_FIELDS): CallNameAndSignal {
  checkCoordinatorOptionFields(what, options, fields)
  return { what, signal: options.signal }
}

/**
 * If a `multi` transaction has failed, throws the error of the step that caused the failure. The server
 * reports `Ok` for the steps before that one, and `RuntimeInconsistency` for the steps after it.
 */
function throwIfMultiFailed(results: readonly MultiResult[], what: string): void {
  const codes = results.map((result) => (result.type === 'error' ? result.err : null))
  if (codes.every((code) => code === null)) return
  const index = codes.findIndex((code) => code !== null && code !== ZK_ERRORS.Ok)
  throw coordinatorErrorFromWireCode(codes[index] ?? ZK_ERRORS.Ok, `${what}, at step index ${index}`, index)
}

/** The last arguments of a conditional call. */
type VersionAndOptions = [version?: number | undefined, options?: CallOptions | undefined]

/** A missing version matches any. One that is `undefined`, as `stat?.version` may be, is refused. */
function parseVersionAndOptions(given: VersionAndOptions): { version: number; options: CallOptions } {
  const [version, options = {}] = given
  if (version === undefined && given.length > 0)
    throw new CoordinatorError(
      'BAD_ARGUMENTS',
      'the version is undefined; give a number, or -1 for any version',
    )
  return { version: version === undefined ? ANY_VERSION : checkVersion(version), options }
}

/**
 * Checks that a version fits into the protocol's signed 32 bits. Without this check, 2^32 - 1 would be sent
 * as -1, which matches any version.
 */
function checkVersion(version: number): number {
  if ((version | 0) === version) return version
  throw new CoordinatorError('BAD_ARGUMENTS', `a version must be a 32-bit integer, not ${version}`)
}

function encodeData(data: ZnodeData): Uint8Array | null {
  if (typeof data === 'string') return encoder.encode(data)
  if (data === null || isBytes(data)) return data
  throw new CoordinatorError(
    'BAD_ARGUMENTS',
    `the data of a znode must be a string, bytes or null, not ${typeof data}`,
  )
}
