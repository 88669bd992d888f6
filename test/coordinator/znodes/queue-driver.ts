import { applyCommandToTree } from '../../../coordinator/znodes/apply.ts'
import type { ZnodeCommand } from '../../../coordinator/znodes/command.ts'
import { identitiesOfIpAddress } from '../../../coordinator/znodes/identities.ts'
import type { RequestQueueEvent, RequestQueueOutbox } from '../../../coordinator/znodes/queue-events.ts'
import { RequestQueue } from '../../../coordinator/znodes/request-queue.ts'
import { newTreeWithBuiltInZnodes } from '../../../coordinator/znodes/tree.ts'
import type { ConnectionWatchRegistry } from '../../../coordinator/znodes/watches.ts'
import { zkErrorName } from '../../../protocol/zookeeper/errors.ts'
import type { ZkRequest, ZkResponse } from '../../../protocol/zookeeper/ops.ts'

const EVENT_NAMES_BY_CODE = ['', 'created', 'deleted', 'data-changed', 'children-changed']

/** The ensemble's log, which the tests fill by hand. Every entry in it is committed. */
export type Log = ZnodeCommand[]

/**
 * Runs the request queue of one coordinator without sockets. It returns the effects as text. Commands for the
 * leader are kept until the test commits them.
 */
export class QueueDriver {
  readonly tree = newTreeWithBuiltInZnodes()
  readonly queue: RequestQueue
  readonly #log: Log
  #effects: string[] = []
  /** Commands that this coordinator has forwarded to the leader, and that are not in the log yet. */
  forwarded: ZnodeCommand[] = []
  readonly replies: { connection: number; xid: number; err: number; response: ZkResponse | null }[] = []

  constructor(log: Log, member = 1, watches?: ConnectionWatchRegistry) {
    this.#log = log
    this.queue = new RequestQueue({
      member,
      tree: this.tree,
      out: this.#outbox(),
      ...(watches === undefined ? {} : { watches }),
    })
  }

  /** Feeds one event to the member, and returns its effects. */
  do(event: RequestQueueEvent): string[] {
    this.queue.step(event)
    return this.take()
  }

  take(): string[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  connect(
    connection: number,
    options: { session?: bigint; zxid?: number; password?: boolean } = {},
  ): string[] {
    return this.do({
      type: 'connect',
      connection,
      session: options.session ?? 0n,
      passwordMatches: options.password ?? true,
      timeoutMs: 10_000,
      lastZxidSeen: options.zxid ?? 0,
      identities: identitiesOfIpAddress('127.0.0.1'),
    })
  }

  request(connection: number, xid: number, request: ZkRequest, bytes = 50): string[] {
    return this.do({ type: 'request', connection, xid, request, bytes })
  }

  /** Commits all forwarded commands by appending them to the log. */
  commit(): void {
    this.#log.push(...this.forwarded.splice(0))
  }

  /** Applies the next entry of the log. */
  applyOne(): string[] {
    const zxid = this.tree.zxid + 1
    const command = this.#log[zxid - 1]
    if (command === undefined) return []
    const result = applyCommandToTree(this.tree, zxid, { ...command, timeWallMs: zxid })
    return this.do({ type: 'applied', command, result })
  }

  applyAll(): string[] {
    const effects: string[] = []
    while (this.tree.zxid < this.#log.length) effects.push(...this.applyOne())
    return effects
  }

  /** Opens a new session on a connection, including the commit. Returns the session's id. */
  open(connection: number): bigint {
    this.connect(connection)
    this.commit()
    this.applyAll()
    return [...this.tree.sessions.values()].find((s) => s.owner.connection === connection)?.id ?? 0n
  }

  #outbox(): RequestQueueOutbox {
    const record = (text: string) => this.#effects.push(text)
    return {
      forward: (command) => {
        this.forwarded.push(command)
        record(`forward ${command.owner?.connection}#${command.order} ${command.op.type}`)
      },
      askReadIndex: (token) => record(`read-index ${token}`),
      connected: (connection, session) => record(`connected ${connection} ${session.toString(16)}`),
      refused: (connection) => record(`refused ${connection}`),
      reply: (connection, xid, zxid, err, response) => {
        this.replies.push({ connection, xid, err, response })
        const what = err === 0 ? describeResponse(response) : zkErrorName(err)
        record(`reply ${connection} xid=${xid} zxid=${zxid} ${what}`)
      },
      notify: (connection, event) =>
        record(`notify ${connection} ${EVENT_NAMES_BY_CODE[event.type]} ${event.path}`),
      pause: (connection) => record(`pause ${connection}`),
      resume: (connection) => record(`resume ${connection}`),
      close: (connection) => record(`close ${connection}`),
    }
  }
}

function describeResponse(response: ZkResponse | null): string {
  switch (response?.type) {
    case 'getData':
      return `getData ${response.data === null ? 'null' : new TextDecoder().decode(response.data)}`
    case 'exists':
    case 'setData':
      return `${response.type} version=${response.stat.version}`
    case 'getChildren':
      return `getChildren ${response.children.join(',')}`
    case 'create':
      return `create ${response.path}`
    default:
      return response?.type ?? 'nothing'
  }
}
