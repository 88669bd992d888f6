// This gives applications the types for `await using`, whatever their own `lib` is.
/// <reference lib="esnext.disposable" preserve="true" />
import type { Acl, Stat } from '../../protocol/zookeeper/records.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import type { SessionPlatform } from './platform.ts'

export interface CoordinatorOptions {
  /**
   * Addresses: `'host:port,host:port'`, with an optional chroot as in ZooKeeper (`'a:2181,b:2181/app'`), or a
   * list. A function is called before each attempt to connect, so that a session can follow an ensemble whose
   * members change. It must always return valid addresses.
   */
  readonly servers: string | readonly string[] | (() => readonly string[])
  /** Requested session timeout. The ensemble may grant another one, see `session`. Default: 6000. */
  readonly sessionTimeoutMs?: number
  /** Prefix of every path, for example `/app`. It must exist. Default: none. */
  readonly chroot?: string
  /**
   * Whether to open a new session automatically when the old one has expired. Default: false; call `renew()`
   * instead.
   */
  readonly renewExpired?: boolean
  /**
   * Logins that are sent on every new connection, before any request. They work like calls of `addAuth`.
   * Default: none.
   */
  readonly auth?: readonly Identification[]
  /** ACL for znodes that are created without one. Default: everyone may do everything. */
  readonly acl?: readonly Acl[]
  /** Certificates in PEM for TLS. Default: no TLS. */
  readonly tls?: TlsSource
}

/** A login, such as `{ scheme: 'digest', auth: 'user:password' }`. */
export interface Identification {
  readonly scheme: string
  readonly auth: string | Uint8Array
}

/**
 * `connected`: requests are sent. `disconnected`: the client is reconnecting, and the session may still be
 * valid. `expired`: the session is over, its ephemeral znodes and one-shot watches are gone. `closed`:
 * `close` was called.
 */
export type CoordinatorState = 'connecting' | 'connected' | 'disconnected' | 'expired' | 'closed'

/** The options that every request takes. */
export interface CallOptions {
  /**
   * Ends the call at once with the error `ABORTED`. A request that still waits for a connection is never
   * sent. One that was sent may take effect, so its outcome is indefinite. An aborted call sets no watch.
   */
  readonly signal?: AbortSignal | undefined
}

/** Tells what has happened to a watched znode. It carries no data: read the znode again. */
export interface WatchEvent {
  readonly type: 'created' | 'deleted' | 'data-changed' | 'children-changed'
  readonly path: string
}
export type WatchCallback = (event: WatchEvent) => void
export interface WatchOption extends CallOptions {
  /**
   * A one-shot watch: a callback that is called once, at the next change of the data that this read returns.
   * It is called even if the change happens while the client is disconnected. It is never called if the
   * session expires first.
   */
  readonly watch?: WatchCallback
}

export interface AddWatchOptions extends CallOptions {
  /** Whether to watch the znode and everything below it. Default: the znode and the list of its children. */
  readonly recursive?: boolean
}

export interface CreateOptions {
  /** Whether the znode is deleted with the session. */
  readonly ephemeral?: boolean
  /**
   * Whether to append a sequence number to the name. The number grows with every child created under the
   * parent.
   */
  readonly sequential?: boolean
  /**
   * Whether to create a container: a znode that the coordinators delete some time after its last child was
   * deleted.
   */
  readonly container?: boolean
  /**
   * Time to live, from 1 to 2^40 - 1. The coordinators delete the znode if it has no children and was not
   * written for this long.
   */
  readonly ttlMs?: number
  /** The znode's ACL. It inherits nothing from its parent. Default: the client's `acl` option. */
  readonly acl?: readonly Acl[]
}

/** The content of a znode. A string stands for its UTF-8 bytes, and null for no data. */
export type ZnodeData = Uint8Array | string | null

/** A znode's content and metadata. */
export interface Znode {
  readonly data: Uint8Array
  readonly stat: Stat
}

/** A znode's access control list and metadata. */
export interface ZnodeAcl {
  readonly acl: readonly Acl[]
  readonly stat: Stat
}

/** An identity that the coordinator has accepted: `ip` and an address, or `digest` and a user's name. */
export interface Identity {
  readonly scheme: string
  readonly user: string
}

/** One step of a `multi` transaction. A `check` only requires that a znode has the given dataVersion. */
export type MultiStep =
  | ({ readonly type: 'create'; readonly path: string; readonly data: ZnodeData } & CreateOptions)
  | { readonly type: 'delete'; readonly path: string; readonly version?: number }
  | { readonly type: 'setData'; readonly path: string; readonly data: ZnodeData; readonly version?: number }
  | { readonly type: 'check'; readonly path: string; readonly version: number }

/**
 * The result of one step of a `multi` transaction: the path that was created, the znode's new metadata
 * (`Stat`), or null.
 */
export type MultiStepResult = { readonly path: string } | { readonly stat: Stat } | null

/** A change of the members of an ensemble. `reconfig` describes the fields. */
export interface Reconfiguration {
  readonly joining?: string
  readonly leaving?: string
  readonly version?: number
}

export interface SessionInfo {
  /** The session's id, or 0n if there is no session yet. */
  readonly sessionId: bigint
  /** The session timeout that the coordinators have granted. It may differ from the requested one. */
  readonly timeoutMs: number
  /** The zxid (ZooKeeper's transaction number) of the newest change that this session has seen. */
  readonly lastZxid: number
}

/** Ends a subscription. Idempotent. */
export type Stop = () => void

/**
 * A session with an ensemble that speaks ZooKeeper's client protocol: ours, or Apache ZooKeeper. Requests may
 * be pipelined: they are sent, take effect and are answered in call order. A watch callback runs before any
 * reply that reflects a later state resolves. If the connection breaks, the client connects to another
 * coordinator, with the same session and watches. Every request may throw a `CoordinatorError`:
 * `CONNECTION_LOSS` (a write may have happened, unless `outcome` is `definite`), `SESSION_EXPIRED`, `CLOSED`,
 * besides the errors that its method lists.
 *
 * @example
 * const zk = coordinator({ servers: '127.0.0.1:2181,127.0.0.1:2182', sessionTimeoutMs: 6000 })
 * const me = await zk.create('/app/members/m-', 'here', { ephemeral: true, sequential: true })
 * const stop = zk.watchChildren('/app/members', (members) => console.log(members))
 */
export interface CoordinatorClient {
  /**
   * Creates a znode.
   *
   * @returns its path, with the number if `sequential`.
   * @throws {CoordinatorError} `NODE_EXISTS`, `NO_NODE` (no parent), `NO_CHILDREN_FOR_EPHEMERALS`.
   */
  create(path: string, data: ZnodeData, options?: CreateOptions & CallOptions): Promise<string>
  /**
   * Creates the missing znodes of a path, without data. They are persistent, or containers with `container`.
   * Existing znodes are not changed.
   */
  ensurePath(path: string, options?: Pick<CreateOptions, 'container'> & CallOptions): Promise<void>
  /**
   * Deletes a znode without children.
   *
   * @param version - the dataVersion that it must have; -1, the default, is any. `undefined` is refused.
   * @throws {CoordinatorError} `NO_NODE`, `BAD_VERSION`, `NOT_EMPTY`.
   */
  delete(path: string, version?: number, options?: CallOptions): Promise<void>
  /**
   * Checks whether a znode exists.
   *
   * @returns its metadata, or null if there is no such znode. In that case `watch` is called when the znode
   * is created.
   */
  exists(path: string, options?: WatchOption): Promise<Stat | null>
  /**
   * Reads a znode at the coordinator that this session is connected to. The result is never older than what
   * this session has seen, but may miss recent writes of other clients. Call `sync` first to see those too.
   *
   * @throws {CoordinatorError} `NO_NODE`; no watch is set then.
   */
  getData(path: string, options?: WatchOption): Promise<Znode>
  /**
   * Writes a znode by compare-and-set.
   *
   * @param version - the dataVersion that it must have; -1, the default, is any. `undefined` is refused.
   * @throws {CoordinatorError} `NO_NODE`, `BAD_VERSION`.
   */
  setData(path: string, data: ZnodeData, version?: number, options?: CallOptions): Promise<Stat>
  /**
   * Returns the names of a znode's children.
   *
   * @throws {CoordinatorError} `NO_NODE` if the znode does not exist. No watch is set then.
   */
  getChildren(path: string, options?: WatchOption): Promise<readonly string[]>
  /**
   * Changes the members of the ensemble. Resolves when the new members have caught up and vote, and the
   * removed members have left.
   *
   * @param change.joining - comma-separated rows of the form
   * `server.4=host:peerPort:electionPort[:observer];clientHost:clientPort`.
   * @param change.leaving - comma-separated member numbers.
   * @param change.version - the expected version of `/zookeeper/config`, from its last line; -1, the default,
   * is any.
   * @returns the data of `/zookeeper/config`.
   * @throws {CoordinatorError} `NO_AUTH`, `BAD_VERSION`, `BAD_ARGUMENTS`, `RECONFIG_IN_PROGRESS`,
   * `NEW_CONFIG_NO_QUORUM`.
   */
  reconfig(change: Reconfiguration, options?: CallOptions): Promise<Znode>
  /**
   * Resolves when the coordinator that we are connected to has every write that was acknowledged to any
   * client before this call. A read after it sees those writes.
   */
  sync(path?: string, options?: CallOptions): Promise<void>
  /**
   * Carries out all steps or none.
   *
   * @throws {CoordinatorError} with the code of the step that failed and its position in `index`.
   */
  multi(steps: readonly MultiStep[], options?: CallOptions): Promise<readonly MultiStepResult[]>

  /**
   * Reads a znode's ACL. Without the ADMIN permission, digests are returned as `user:x`.
   *
   * @throws {CoordinatorError} `NO_NODE`; `NO_AUTH` if the client has neither READ nor ADMIN.
   */
  getAcl(path: string, options?: CallOptions): Promise<ZnodeAcl>
  /**
   * Replaces a znode's ACL. Watches are not called.
   *
   * @param version - the `aversion` that the znode must have; -1, the default, is any. `undefined` is refused.
   * @throws {CoordinatorError} `NO_NODE`, `NO_AUTH` (no ADMIN), `INVALID_ACL`, `BAD_VERSION`.
   * @example
   * await zk.addAuth('digest', 'ann:secret')
   * await zk.setAcl('/app', [{ perms: 31, id: { scheme: 'auth', id: '' } }]) // all permissions, only for ann
   */
  setAcl(path: string, acl: readonly Acl[], version?: number, options?: CallOptions): Promise<Stat>
  /**
   * Authenticates all further requests, on this connection and on later ones: `addAuth('digest',
   * 'user:password')`. Waits without a timeout until a coordinator answers.
   *
   * @throws {CoordinatorError} `AUTH_FAILED`: the coordinator refuses the login, and ends the connection.
   */
  addAuth(scheme: string, auth: string | Uint8Array): Promise<void>
  /** The identities of this session. Needs Apache ZooKeeper 3.7 or our coordinators. */
  whoAmI(options?: CallOptions): Promise<readonly Identity[]>
  /** Paths of this session's ephemeral znodes that begin with `prefix`. Default: all. */
  getEphemerals(prefix?: string, options?: CallOptions): Promise<readonly string[]>
  /** Counts the znodes below this one, at any depth. @throws {CoordinatorError} `NO_NODE`, `NO_AUTH`. */
  getAllChildrenNumber(path: string, options?: CallOptions): Promise<number>

  /**
   * Calls `deliver` with the znode now and after every change, or with null if there is no such znode. If
   * changes follow each other quickly, some may be skipped, but the latest state is always delivered.
   */
  watchData(path: string, deliver: (znode: Znode | null) => void): Stop
  /**
   * Calls back with the children's names in byte order, now and after every change; null if there is no such
   * znode.
   */
  watchChildren(path: string, deliver: (children: readonly string[] | null) => void): Stop
  /**
   * Sets a persistent watch, which lasts until it is stopped or the session ends. The znode need not exist.
   * The watch reports every change of the znode and of its list of children. With `recursive`, it reports
   * every change of the znode and of all znodes below it. There is no `children-changed` then, because each
   * creation and deletion is an event. After a lost connection the watch is set again on the new one.
   * Events in between are lost, so read again when the state becomes `connected`.
   *
   * @returns a function that ends the watch.
   * @throws {CoordinatorError} the coordinator is an Apache ZooKeeper older than 3.6.
   * @example
   * const stop = await zk.addWatch('/app', ({ type, path }) => console.log(type, path), { recursive: true })
   */
  addWatch(path: string, deliver: WatchCallback, options?: AddWatchOptions): Promise<Stop>
  /** Calls `listener` at each change of `state`. Returns a function that removes the listener. */
  onState(listener: (state: CoordinatorState) => void): Stop

  /** The present state of the connection and the session. */
  readonly state: CoordinatorState
  /** The present session. */
  readonly session: SessionInfo
  /**
   * Timers and a generator of unique ids. Recipes, such as locks and elections, use these instead of Node's
   * own, so that they also run in the simulator.
   */
  readonly platform: Pick<SessionPlatform, 'timers' | 'uniqueId'>
  /** Opens a new session after the old one expired. */
  renew(): void
  /**
   * Closes the client. If a coordinator can be reached within a second, this ends the session and deletes
   * its ephemeral znodes. Resolves in any case.
   */
  close(): Promise<void>
  /** Closes the client at the end of the block of an `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}
