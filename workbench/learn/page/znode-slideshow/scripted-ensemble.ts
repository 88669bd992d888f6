/**
 * An ensemble whose members share one log. Each member has a real znode tree, watches and request queue.
 * Every entry in the log is committed, but a member applies it only when the slideshow says so. So a member
 * can lag behind for as long as a chapter needs.
 */

import { OPEN_ACL } from '../../../../coordinator/znodes/acl.ts'
import { applyCommandToTree } from '../../../../coordinator/znodes/apply.ts'
import type { ZnodeCommand } from '../../../../coordinator/znodes/command.ts'
import { identitiesOfIpAddress } from '../../../../coordinator/znodes/identities.ts'
import { BUILT_IN_PATHS } from '../../../../coordinator/znodes/paths.ts'
import type { RequestQueueOutbox } from '../../../../coordinator/znodes/queue-events.ts'
import { RequestQueue } from '../../../../coordinator/znodes/request-queue.ts'
import { newTreeWithBuiltInZnodes, type ZnodeTree } from '../../../../coordinator/znodes/tree.ts'
import { ConnectionWatchRegistry } from '../../../../coordinator/znodes/watches.ts'
import { zkErrorName } from '../../../../protocol/zookeeper/errors.ts'
import {
  ANY_VERSION,
  CREATE_FLAGS,
  WATCHER_TYPES,
  type ZkRequest,
  type ZkResponse,
} from '../../../../protocol/zookeeper/ops.ts'
import type {
  GoodBadOrPlainTone,
  SlideshowFrame,
  SlideshowMessageArrow,
  SlideshowNode,
  SlideshowZnode,
} from '../slideshow/frame.ts'
import {
  COMMON_MESSAGES,
  createSlideshowArrow,
  createSlideshowNode,
  SlideshowBuilder,
} from '../slideshow/slideshow-builder.ts'
import {
  watchEventLabel,
  znodeDataText,
  znodeRequestLabel,
  znodeRequestLook,
  znodeResponseLabel,
  znodeResponseLook,
} from './labels.ts'

interface EnsembleMember {
  readonly name: string
  readonly tree: ZnodeTree
  readonly watches: ConnectionWatchRegistry
  readonly queue: RequestQueue
}

interface EnsembleOptions {
  /** The names of the coordinators. The first one is the leader. */
  readonly members: readonly string[]
  readonly clients: readonly string[]
  /** Whether the frames show the version of each znode. Default: false. */
  readonly showsVersions?: boolean
}

interface Client {
  readonly name: string
  member: EnsembleMember
  connection: number
  isConnected: boolean
  session: bigint
  /** The number of the client's latest request. */
  xid: number
  /** The highest zxid that the client has seen in a reply. */
  zxid: number
}

export interface ScriptedEnsembleReply {
  /** The label of the reply's arrow: the result, or the name of the error. */
  readonly text: string
  readonly zxid: number
  readonly isError: boolean
  readonly response: ZkResponse | null
}

const SESSION_TIMEOUT_MS = 10_000
/** A client that reconnects adds this to its connection id, so that the ids of all clients stay distinct. */
const RECONNECTION_ID_STEP = 100
/** A nominal size, which the request queue counts towards its limit. */
const REQUEST_BYTES = 50
/** The session id of a client that has none yet, and so asks for a new session. */
const NO_SESSION = 0n
const bytesOf = (text: string) => new TextEncoder().encode(text)

export class ScriptedEnsemble {
  readonly #members = new Map<string, EnsembleMember>()
  readonly #clients = new Map<string, Client>()
  readonly #log: ZnodeCommand[] = []
  readonly #slideshow: SlideshowBuilder
  readonly #showsVersions: boolean
  /** Every path that a client has asked for. A path can be watched although its znode does not exist. */
  readonly #paths = new Set<string>()
  /** Arrows since the last frame. */
  #arrows: SlideshowMessageArrow[] = []
  readonly #replies = new Map<string, ScriptedEnsembleReply[]>()
  readonly #events = new Map<string, string[]>()
  /** The number of watch events delivered to all clients so far. */
  wakeUps = 0

  constructor(options: EnsembleOptions) {
    this.#showsVersions = options.showsVersions ?? false
    const nodes = [
      ...options.clients.map((name) => createSlideshowNode(name, 'client')),
      ...options.members.map((name, i) => createSlideshowNode(name, i === 0 ? 'leader' : 'follower')),
    ]
    this.#slideshow = new SlideshowBuilder(nodes)
    for (const [i, name] of options.members.entries()) this.#addMember(name, i + 1)
    for (const [i, name] of options.clients.entries()) this.#openSession(name, i)
  }

  get frames(): readonly SlideshowFrame[] {
    return this.#slideshow.frames
  }

  /**
   * Sends a request to the member that the client is connected to. The member processes it as far
   * as possible without applying more log entries.
   */
  send(client: string, request: ZkRequest): void {
    const clientState = this.#client(client)
    const content = { label: znodeRequestLabel(request), ...znodeRequestLook(request) }
    this.#arrows.push(createSlideshowArrow(client, clientState.member.name, content))
    if ('path' in request) this.#paths.add(request.path)
    clientState.xid += 1
    clientState.member.queue.step({
      type: 'request',
      connection: clientState.connection,
      xid: clientState.xid,
      request,
      bytes: REQUEST_BYTES,
    })
  }

  /**
   * Sends a request, lets the client's member apply the whole log, and returns the reply. Earlier replies
   * that nobody has taken are discarded.
   */
  sendAndApply(client: string, request: ZkRequest): ScriptedEnsembleReply | undefined {
    this.send(client, request)
    this.apply(this.#client(client).member.name)
    return this.takeReplies(client).at(-1)
  }

  /** Lets a member apply the next `count` entries of the log, by default all of them. */
  apply(name: string, count = Number.POSITIVE_INFINITY): void {
    const member = this.#member(name)
    for (let applied = 0; applied < count && member.tree.zxid < this.#log.length; applied++) {
      const zxid = member.tree.zxid + 1
      const command = this.#log[zxid - 1]
      if (command === undefined) return
      const result = applyCommandToTree(member.tree, zxid, { ...command, timeWallMs: zxid })
      member.queue.step({ type: 'applied', command, result })
    }
  }

  /**
   * Moves the client's session to another member. That member answers only after it has applied the
   * newest change (zxid) that the client has seen.
   */
  move(client: string, to: string): void {
    const clientState = this.#client(client)
    const member = this.#member(to)
    const connection = clientState.connection + RECONNECTION_ID_STEP
    member.queue.step({
      type: 'connect',
      connection,
      session: clientState.session,
      passwordMatches: true,
      timeoutMs: SESSION_TIMEOUT_MS,
      lastZxidSeen: clientState.zxid,
      identities: identitiesOfIpAddress('127.0.0.1'),
    })
    this.#arrows.push(
      createSlideshowArrow(client, to, COMMON_MESSAGES.control(`go on from zxid ${clientState.zxid}`)),
    )
    clientState.member = member
    clientState.connection = connection
    clientState.isConnected = true
  }

  /** Breaks the client's connection. Its session continues. */
  disconnect(client: string): void {
    const clientState = this.#client(client)
    clientState.member.queue.step({ type: 'connection-lost', connection: clientState.connection })
    clientState.isConnected = false
  }

  /** Lets the client die. Its session continues until `expire` is called. */
  crash(client: string): void {
    this.disconnect(client)
    this.#slideshow.change(client, { state: 'down' })
  }

  /** Appends the command with which the leader ends a silent session. */
  expire(client: string): void {
    const { session } = this.#client(client)
    this.#log.push({
      session,
      owner: null,
      order: 0,
      identities: null,
      timeWallMs: 0,
      op: { type: 'expire-session' },
    })
  }

  /** Sets the client's watch on a znode again, as a client library does after it has reconnected. */
  watchAgain(client: string, path: string): void {
    const relativeZxid = this.#client(client).zxid
    this.send(client, { type: 'setWatches', relativeZxid, data: [path], exist: [], child: [] })
  }

  /** Returns the replies that the client has received since the last call. */
  takeReplies(client: string): readonly ScriptedEnsembleReply[] {
    const replies = this.#replies.get(client) ?? []
    this.#replies.set(client, [])
    return replies
  }

  /** Returns the watch events that the client has received since the last call. */
  takeEvents(client: string): readonly string[] {
    const events = this.#events.get(client) ?? []
    this.#events.set(client, [])
    return events
  }

  /** Adds a frame with each member's znodes, the connections, and the messages since the last frame. */
  draw(
    caption: string,
    {
      cites = null,
      tone = 'plain',
    }: { readonly cites?: string | null; readonly tone?: GoodBadOrPlainTone } = {},
  ): void {
    for (const member of this.#members.values())
      this.#slideshow.change(member.name, {
        notes: [`zxid ${member.tree.zxid}`],
        znodes: this.#znodesOf(member),
      })
    this.#slideshow.links = [...this.#clients.values()]
      .filter(({ session, member }) => member.tree.sessions.has(session))
      .map(({ name, member, isConnected }) => ({ from: name, to: member.name, isCut: !isConnected }))
    this.#slideshow.draw(caption, { cites, tone, arrows: this.#arrows })
    this.#arrows = []
  }

  /** Discards the arrows collected so far, so that the first frame does not show the setup's messages. */
  forgetArrows(): void {
    this.#arrows = []
  }

  /** Replaces the lines of text in the client's box, from the next frame on. */
  note(client: string, notes: readonly string[]): void {
    this.#slideshow.change(client, { notes } satisfies Partial<SlideshowNode>)
  }

  #client(name: string): Client {
    const client = this.#clients.get(name)
    if (client === undefined) throw new RangeError(`no client ${name} in this slideshow`)
    return client
  }

  #member(name: string): EnsembleMember {
    const member = this.#members.get(name)
    if (member === undefined) throw new RangeError(`no member ${name} in this slideshow`)
    return member
  }

  #addMember(name: string, memberId: number): void {
    const tree = newTreeWithBuiltInZnodes()
    const watches = new ConnectionWatchRegistry()
    const queue = new RequestQueue({ member: memberId, tree, watches, out: this.#outbox(name) })
    this.#members.set(name, { name, tree, watches, queue })
  }

  /**
   * Lists a member's znodes. A path without a znode is listed too, with the value null, if a client watches
   * it or if the last frame showed its znode.
   */
  #znodesOf({ name, tree, watches }: EnsembleMember): readonly SlideshowZnode[] {
    const before = this.frames.at(-1)?.nodes.find(({ id }) => id === name)?.znodes ?? []
    const pathsInLastFrame = before.flatMap(({ path, value }) => (value === null ? [] : [path]))
    const clients = [...this.#clients.values()]
    const paths = [...new Set([...tree.nodes.keys(), ...this.#paths, ...pathsInLastFrame])].filter(
      (path) => !BUILT_IN_PATHS.includes(path),
    )
    return paths.sort().flatMap((path) => {
      const node = tree.nodes.get(path)
      const watchers = clients
        .filter(({ connection }) => watches.has(WATCHER_TYPES.any, path, connection))
        .map(({ name }) => name)
      if (node === undefined && watchers.length === 0 && !pathsInLastFrame.includes(path)) return []
      return {
        path,
        value: node === undefined ? null : znodeDataText(node.data),
        dataVersion: this.#showsVersions ? (node?.dataVersion ?? null) : null,
        owner: clients.find(({ session }) => session === node?.ephemeralOwner)?.name ?? null,
        watchers,
      }
    })
  }

  /** Opens a client's session. Clients are assigned to the members round-robin. */
  #openSession(name: string, i: number): void {
    const names = [...this.#members.keys()]
    const member = this.#member(names[i % names.length] ?? '')
    const client: Client = {
      name,
      member,
      connection: i + 1,
      isConnected: true,
      session: NO_SESSION,
      xid: 0,
      zxid: 0,
    }
    this.#clients.set(name, client)
    member.queue.step({
      type: 'connect',
      connection: client.connection,
      session: NO_SESSION,
      passwordMatches: true,
      timeoutMs: SESSION_TIMEOUT_MS,
      lastZxidSeen: 0,
      identities: identitiesOfIpAddress('127.0.0.1'),
    })
    for (const each of names) this.apply(each)
  }

  #outbox(member: string): RequestQueueOutbox {
    const clientOf = (connection: number) =>
      [...this.#clients.values()].find(
        (clientState) => clientState.connection === connection && clientState.member.name === member,
      )
    return {
      forward: (command) => void this.#log.push(command),
      // Every entry in the log is committed, so the read index is the end of the log.
      askReadIndex: (token) => {
        this.#arrows.push(
          createSlideshowArrow(member, [...this.#members.keys()][0] ?? '', {
            label: 'sync',
            tone: 'query',
            sign: '?',
          }),
        )
        this.apply(member)
        this.#member(member).queue.step({ type: 'read-index-reached', token })
      },
      connected: (connection, session) => {
        const client = clientOf(connection)
        if (client !== undefined) client.session = session
      },
      refused: () => {},
      reply: (connection, _xid, zxid, err, response) => {
        const client = clientOf(connection)
        if (client === undefined) return
        const isError = err !== 0
        const text = isError ? zkErrorName(err) : znodeResponseLabel(response, this.#showsVersions)
        client.zxid = Math.max(client.zxid, zxid)
        this.#replies.set(client.name, [
          ...(this.#replies.get(client.name) ?? []),
          { text, zxid, isError, response },
        ])
        const look = isError ? ({ tone: 'bad', sign: '✕' } as const) : znodeResponseLook(response)
        this.#arrows.push({
          ...createSlideshowArrow(member, client.name, { label: text, ...look }),
          fields: [`zxid: ${zxid}`],
        })
      },
      notify: (connection, event) => {
        const client = clientOf(connection)
        if (client === undefined) return
        const text = watchEventLabel(event)
        this.wakeUps += 1
        this.#events.set(client.name, [...(this.#events.get(client.name) ?? []), text])
        this.#arrows.push(
          createSlideshowArrow(member, client.name, { label: `watch: ${text}`, tone: 'query', sign: '!' }),
        )
      },
      pause: () => {},
      resume: () => {},
      close: () => {},
    }
  }
}

/** Constructors for the requests that the slideshows send. */
export const ZK_REQUESTS = {
  create: (path: string, data = '', flags: keyof typeof CREATE_FLAGS = 'persistent'): ZkRequest => ({
    type: 'create',
    path,
    data: bytesOf(data),
    acl: OPEN_ACL,
    flags: CREATE_FLAGS[flags],
  }),
  remove: (path: string): ZkRequest => ({ type: 'delete', path, version: ANY_VERSION }),
  set: (path: string, data: string, version = ANY_VERSION): ZkRequest => ({
    type: 'setData',
    path,
    data: bytesOf(data),
    version,
  }),
  get: (path: string, { watch = false } = {}): ZkRequest => ({ type: 'getData', path, watch }),
  exists: (path: string, { watch = false } = {}): ZkRequest => ({ type: 'exists', path, watch }),
  children: (path: string, { watch = false } = {}): ZkRequest => ({ type: 'getChildren', path, watch }),
  sync: (path: string): ZkRequest => ({ type: 'sync', path }),
} as const
