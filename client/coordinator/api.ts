import type { Acl, Stat } from '../../protocol/zookeeper/records.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import type { SessionPlatform } from './platform.ts'

export interface CoordinatorOptions {
  /**
   * Addresses: `'host:port,host:port'`, with an optional chroot as in ZooKeeper (`'a:2181,b:2181/app'`), or a
   * list.
   */
  readonly servers: string | readonly string[]
  /** Requested session timeout. The ensemble may grant another one, see `session`. Default: 6000. */
  readonly sessionTimeoutMs?: number
  /** Prefix of every path, for example `/app`. It must exist. Default: none. */
  readonly chroot?: string
  /** Whether to open a new session when the old one has expired. Default: false; `renew()` does it then. */
  readonly renewExpired?: boolean
  /** Logins for every member, shown before any request, as by `addAuth`. Default: none. */
  readonly auth?: readonly Identification[]
  /** Access list of new znodes that have none of their own. Default: everyone may do everything. */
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
 * `connected`: requests are sent. `disconnected`: the client looks for a member, and the session may live on.
 * `expired`: the session is over, its ephemeral znodes and one-shot watches are gone. `closed`: by `close`.
 */
export type CoordinatorState = 'connecting' | 'connected' | 'disconnected' | 'expired' | 'closed'

export interface WatchEvent {
  readonly type: 'created' | 'deleted' | 'data-changed' | 'children-changed'
  readonly path: string
}
export type WatchCallback = (event: WatchEvent) => void
export interface WatchOption {
  /**
   * Called once at the next change, even if that happens while disconnected; never if the session expires
   * first.
   */
  readonly watch?: WatchCallback
}

export interface AddWatchOptions {
  /** Whether to watch the znode and everything below it. Default: the znode and the list of its children. */
  readonly recursive?: boolean
}

export interface CreateOptions {
  /** Whether the znode is deleted with the session. */
  readonly ephemeral?: boolean
  /** Whether to append a number that grows with every child of the parent. */
  readonly sequential?: boolean
  /** Whether the ensemble deletes the znode some time after its last child. */
  readonly container?: boolean
  /** The ensemble deletes the znode if it has no children and was not written for so long: 1 to 2^40 - 1. */
  readonly ttlMs?: number
  /** Access list; nothing is inherited. Default: that of the client, which is everyone everything. */
  readonly acl?: readonly Acl[]
}

export type ZnodeData = Uint8Array | string | null

export interface Znode {
  readonly data: Uint8Array
  readonly stat: Stat
}

export interface ZnodeAcl {
  readonly acl: readonly Acl[]
  readonly stat: Stat
}

/** An identity that the server has accepted: `ip` and an address, or `digest` and a user's name. */
export interface Identity {
  readonly scheme: string
  readonly user: string
}

export type MultiStep =
  | ({ readonly type: 'create'; readonly path: string; readonly data: ZnodeData } & CreateOptions)
  | { readonly type: 'delete'; readonly path: string; readonly version?: number }
  | { readonly type: 'setData'; readonly path: string; readonly data: ZnodeData; readonly version?: number }
  | { readonly type: 'check'; readonly path: string; readonly version: number }

/** The result of one step: the path that was created, the new Stat, or null. */
export type MultiStepResult = { readonly path: string } | { readonly stat: Stat } | null

export interface Reconfiguration {
  readonly joining?: string
  readonly leaving?: string
  readonly version?: number
}

export interface SessionInfo {
  /** 0n: there is none yet. */
  readonly sessionId: bigint
  /** The timeout that the ensemble has granted. */
  readonly timeoutMs: number
  /** The newest change of the tree that this session has seen. */
  readonly lastZxid: number
}

/** Ends a subscription. Idempotent. */
export type Stop = () => void

/**
 * A session with an ensemble that speaks ZooKeeper's client protocol: ours, or Apache ZooKeeper.
 * Requests may be pipelined: they are sent, take effect and are answered in call order. A watch callback runs
 * before any reply that reflects a later state resolves. After a break the client goes to another member,
 * with the same session and watches.
 * Every request may throw a `CoordinatorError`: `CONNECTION_LOSS` (a write may have happened, unless
 * `outcome` is `definite`), `SESSION_EXPIRED`, `CLOSED`, besides those named at it.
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
  create(path: string, data: ZnodeData, options?: CreateOptions): Promise<string>
  /**
   * Creates what is missing of a path, as persistent znodes without data. Existing ones stay as they are.
   */
  ensurePath(path: string): Promise<void>
  /**
   * Deletes a znode without children.
   *
   * @param version - the dataVersion that it must have; -1, the default, is any.
   * @throws {CoordinatorError} `NO_NODE`, `BAD_VERSION`, `NOT_EMPTY`.
   */
  delete(path: string, version?: number): Promise<void>
  /** @returns the Stat, or null if there is no such znode; `watch` is then called when it is created. */
  exists(path: string, options?: WatchOption): Promise<Stat | null>
  /**
   * Reads a znode at the member that this session is connected to: never older than what the session has
   * seen, but perhaps older than what others have written. `sync` before it closes that gap.
   *
   * @throws {CoordinatorError} `NO_NODE`; no watch is set then.
   */
  getData(path: string, options?: WatchOption): Promise<Znode>
  /**
   * Writes a znode by compare-and-set.
   *
   * @param version - the dataVersion that it must have; -1, the default, is any.
   * @throws {CoordinatorError} `NO_NODE`, `BAD_VERSION`.
   */
  setData(path: string, data: ZnodeData, version?: number): Promise<Stat>
  /** @throws {CoordinatorError} `NO_NODE`; no watch is set then. */
  getChildren(path: string, options?: WatchOption): Promise<readonly string[]>
  /**
   * Changes who belongs to the ensemble. Resolves once that is done: new members have caught up and vote,
   * others have left.
   *
   * @param change.joining - `server.4=host:peerPort:electionPort[:observer];clientHost:clientPort`, several
   * with commas between.
   * @param change.leaving - numbers, with commas between.
   * @param change.version - of `/zookeeper/config`, as its last line has it; -1, the default, is any.
   * @returns the data of `/zookeeper/config`.
   * @throws {CoordinatorError} `NO_AUTH`, `BAD_VERSION`, `BAD_ARGUMENTS`, `RECONFIG_IN_PROGRESS`,
   * `NEW_CONFIG_NO_QUORUM`.
   */
  reconfig(change: Reconfiguration): Promise<Znode>
  /**
   * Resolves when the connected member has every write that was acknowledged to any client before the call.
   */
  sync(path?: string): Promise<void>
  /**
   * Carries out all steps or none.
   *
   * @throws {CoordinatorError} with the code of the step that failed and its position in `index`.
   */
  multi(steps: readonly MultiStep[]): Promise<readonly MultiStepResult[]>

  /**
   * @throws {CoordinatorError} `NO_NODE`; `NO_AUTH`: neither READ nor ADMIN. Without ADMIN digests are shown
   * as `user:x`.
   */
  getAcl(path: string): Promise<ZnodeAcl>
  /**
   * Replaces the access list. Watches are not called.
   *
   * @param version - the `aversion` that the znode must have; -1, the default, is any.
   * @throws {CoordinatorError} `NO_NODE`, `NO_AUTH` (no ADMIN), `INVALID_ACL`, `BAD_VERSION`.
   * @example
   * await zk.addAuth('digest', 'ann:secret')
   * await zk.setAcl('/app', [{ perms: 31, id: { scheme: 'auth', id: '' } }]) // for ann alone
   */
  setAcl(path: string, acl: readonly Acl[], version?: number): Promise<Stat>
  /**
   * Shows an identity to this member and to all later ones, for all further requests: `addAuth('digest',
   * 'user:password')`. Waits for a member, however long that takes.
   *
   * @throws {CoordinatorError} `AUTH_FAILED`: the server refuses it, and ends the connection.
   */
  addAuth(scheme: string, auth: string | Uint8Array): Promise<void>
  /** The identities of this session. Needs Apache ZooKeeper 3.7 or our coordinators. */
  whoAmI(): Promise<readonly Identity[]>
  /** Paths of this session's ephemeral znodes that begin with `prefix`. Default: all. */
  getEphemerals(prefix?: string): Promise<readonly string[]>
  /** Counts the znodes below this one, at any depth. @throws {CoordinatorError} `NO_NODE`, `NO_AUTH`. */
  getAllChildrenNumber(path: string): Promise<number>

  /**
   * Calls back with the data now and after every change; null if there is no such znode. It may skip states,
   * but never the last.
   */
  watchData(path: string, deliver: (znode: Znode | null) => void): Stop
  /**
   * Calls back with the children's names in byte order, now and after every change; null if there is no such
   * znode.
   */
  watchChildren(path: string, deliver: (children: readonly string[] | null) => void): Stop
  /**
   * Watches a znode, which need not exist, until it is stopped or the session ends: every change of the
   * znode, and of the list of its children. With `recursive`, every change of the znode and of all below it;
   * there is no `children-changed` then, because each creation and deletion is an event. After a lost
   * connection the watch is set again at the next member. Events in between are lost, so read again at
   * `connected`.
   *
   * @returns a function that ends the watch.
   * @throws {CoordinatorError} the server is an Apache ZooKeeper older than 3.6.
   * @example
   * const stop = await zk.addWatch('/app', ({ type, path }) => console.log(type, path), { recursive: true })
   */
  addWatch(path: string, deliver: WatchCallback, options?: AddWatchOptions): Promise<Stop>
  onState(listener: (state: CoordinatorState) => void): Stop

  readonly state: CoordinatorState
  readonly session: SessionInfo
  /** The clock and the ids that recipes use, so that they also run in the simulator. */
  readonly platform: Pick<SessionPlatform, 'timers' | 'uniqueId'>
  /** Opens a new session after the old one expired. */
  renew(): void
  /**
   * Ends the session, and with it its ephemeral znodes, if a member can be reached within a second; resolves
   * in any case.
   */
  close(): Promise<void>
}
