/**
 * Measures how much memory the hot paths allocate. Unlike a time, this is the same on every machine, busy or
 * not. Three replicas run in one process with the real cores and codec, without sockets or disks. Turn off
 * the optimizing compilers, and make the young generation so large that it is never collected:
 *
 *     node --expose-gc --no-opt --no-sparkplug --min-semi-space-size=256 --max-semi-space-size=256 \
 *       dist/test/bench/allocations.js
 */

import type { ReplicaEvent, ReplicaOutbox } from '../../chain/events.ts'
import { createReplica } from '../../chain/extensions.ts'
import type { Replica } from '../../chain/state.ts'
import { step } from '../../chain/step.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../protocol/client-messages.ts'
import {
  decodePeerBatch,
  encodePeerBatch,
  type PeerMessageWithChainId,
} from '../../protocol/codec/chain-codec.ts'
import {
  decodeClientBatch,
  decodeServerToClientBatch,
  encodeClientBatch,
  encodeServerToClientBatch,
} from '../../protocol/codec/client-codec.ts'
import type { WriteResult } from '../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asServerId,
  asSessionId,
  asSessionRequestNumber,
  NO_SEQ,
  type ServerId,
} from '../../protocol/ids.ts'
import { invariant } from '../../protocol/invariants.ts'
import { isChainMessage } from '../../protocol/peer-messages.ts'

const CHAIN = asChainId('c0')
const OUTSTANDING = 64
const KEYS = 1000
const VALUE_BYTES = 100
const WARM_UP_ITERATIONS = 30
const ITERATIONS = 60

/**
 * Heap bytes that one operation allocates on all replicas together, including the client's side of the codec.
 */
export interface Allocations {
  readonly readBytes: number
  readonly writeBytes: number
}

/**
 * A replica without a disk or sockets. Its log is durable immediately, and its messages pass through the real
 * codec.
 */
class Node implements ReplicaOutbox {
  readonly replica: Replica
  readonly #outgoing = new Map<ServerId, PeerMessageWithChainId[]>()
  readonly #replies: ServerToClientMessage[] = []

  constructor(id: ServerId) {
    const incarnation = asIncarnation(1)
    this.replica = createReplica({ chain: CHAIN, self: id, incarnation, store: new MemoryStore() })
  }

  step(event: ReplicaEvent): void {
    step(this.replica, event, this)
  }

  send: ReplicaOutbox['send'] = (to, message) => {
    const items = this.#outgoing.get(to)
    if (items === undefined) this.#outgoing.set(to, [{ chain: CHAIN, message }])
    else items.push({ chain: CHAIN, message })
  }

  reply: ReplicaOutbox['reply'] = (call, result) => {
    invariant('ExactlyOnce', result.type !== 'failure', () => `${call}: ${JSON.stringify(result)}`)
    if (result.type === 'values' || result.type === 'page')
      this.#replies.push({ type: 'read-reply', call, result })
    else this.#replies.push({ type: 'write-reply', call, result: result as WriteResult })
  }

  persist(): void {}
  report(): void {}
  flushStore(): void {}
  note(): void {}

  takeReplies(): readonly ServerToClientMessage[] {
    return this.#replies.splice(0)
  }

  /** Ends an iteration of the event loop and makes the log durable. Returns the encoded outgoing messages. */
  endIteration(): [ServerId, Uint8Array][] {
    const { log, rewrites } = this.replica
    this.step({ type: 'durable', position: log.lastPosition, rewrites })
    this.step({ type: 'flush' })
    const payloads = [...this.#outgoing].map(([to, items]): [ServerId, Uint8Array] => [
      to,
      encodePeerBatch(items),
    ])
    this.#outgoing.clear()
    return payloads
  }
}

/** Starts three serving nodes, head first. */
function startNodes(): ReadonlyMap<ServerId, Node> {
  const ids = ['n1', 'n2', 'n3'].map(asServerId)
  const nodes = new Map(ids.map((id) => [id, new Node(id)]))
  const member = { incarnation: asIncarnation(1), serving: true, leaving: false }
  const members = ids.map((server) => ({ server, ...member }))
  const config: ChainConfig = { chain: CHAIN, epoch: asEpoch(1), members, joining: null, slots: [[0, 16383]] }
  for (const node of nodes.values()) {
    node.step({ type: 'lease', untilMs: asMillis(Number.MAX_SAFE_INTEGER) })
    node.step({ type: 'config', config })
  }
  settle(nodes)
  return nodes
}

/** Runs iterations until no node has a message to send. */
function settle(nodes: ReadonlyMap<ServerId, Node>): void {
  for (let busy = true; busy; ) {
    busy = false
    for (const [from, node] of nodes)
      for (const [to, payload] of node.endIteration()) {
        busy = true
        for (const { message } of decodePeerBatch(payload))
          if (isChainMessage(message)) nodes.get(to)?.step({ type: 'message', from, message })
      }
  }
}

/** Sends a client's batch to one node, and runs until every request is answered. */
function serve(
  nodes: ReadonlyMap<ServerId, Node>,
  id: string,
  messages: readonly ClientToServerMessage[],
): void {
  const node = nodes.get(asServerId(id)) as Node
  for (const message of decodeClientBatch(encodeClientBatch(messages))) {
    const request = asRequestId(message.call)
    if (message.type === 'write') {
      const { identity, command } = message
      node.step({ type: 'write', request, owner: NON_USER_SESSION_OWNER, identity, command })
    } else if (message.type === 'read')
      node.step({ type: 'read', request, command: message.command, options: message.options })
  }
  settle(nodes)
  const answers = decodeServerToClientBatch(encodeServerToClientBatch(node.takeReplies()))
  if (answers.length !== messages.length)
    throw new Error(`${answers.length} answers to ${messages.length} requests`)
}

/** Needs `--expose-gc` and the other flags at the top of this file. */
function measureAllocations(): Allocations {
  const nodes = startNodes()
  const open = { type: 'open-session' } as const
  serve(nodes, 'n1', [{ type: 'write', call: 0, chain: CHAIN, identity: null, command: open }])
  const session = asSessionId(1)
  const value = new Uint8Array(VALUE_BYTES).fill(7)
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const
  const options = { consistency: { type: 'strong' }, atLeast: NO_SEQ } as const
  let call = 0
  const write = (): ClientToServerMessage => {
    const requestNumber = asSessionRequestNumber(++call)
    const identity = {
      session,
      requestNumber,
      answeredBelow: asSessionRequestNumber(call - (call % OUTSTANDING)),
    }
    const command = { type: 'put', key: keyOf(call), value, condition: null, expiry } as const
    return { type: 'write', call, chain: CHAIN, identity, command }
  }
  const read = (): ClientToServerMessage => {
    const command = { type: 'get', keys: [keyOf(++call)] } as const
    return { type: 'read', call, chain: CHAIN, command, options }
  }
  const batch = (make: () => ClientToServerMessage) => Array.from({ length: OUTSTANDING }, make)
  const writeBytes = bytesOf(() => serve(nodes, 'n1', batch(write)))
  const readBytes = bytesOf(() => serve(nodes, 'n2', batch(read)))
  return { readBytes, writeBytes }
}

const keyOf = (call: number) => asKey(`user/${call % KEYS}`)

function bytesOf(iterate: () => void): number {
  const { gc } = globalThis
  if (gc === undefined) throw new Error('run this with --expose-gc')
  for (let i = 0; i < WARM_UP_ITERATIONS; i++) iterate()
  gc()
  const before = process.memoryUsage().heapUsed
  for (let i = 0; i < ITERATIONS; i++) iterate()
  return Math.round((process.memoryUsage().heapUsed - before) / (ITERATIONS * OUTSTANDING))
}

if (process.argv[1] === import.meta.filename) console.log(JSON.stringify(measureAllocations()))
