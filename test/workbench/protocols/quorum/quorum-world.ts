import { NON_USER_SESSION_OWNER } from '../../../../protocol/access.ts'
import type { Durability } from '../../../../protocol/cluster.ts'
import {
  asChainId,
  asKey,
  asMillis,
  asRequestId,
  asServerId,
  NO_SEQ,
  type RequestId,
  type ServerId,
} from '../../../../protocol/ids.ts'
import type { ReplicaHostOptions } from '../../../../server/data/hosting/host-options.ts'
import type { ReplicaHostEvent } from '../../../../server/data/hosting/replica-host.ts'
import type { LeaseHolders } from '../../../../workbench/protocols/quorum/limits.ts'
import { QuorumHost } from '../../../../workbench/protocols/quorum/quorum-host.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { FAULT_FREE_ENVIRONMENT } from '../../../../workbench/sim/cluster-shape.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { runProgram } from '../../../support/program-host.ts'

export const CHAIN = asChainId('c0')
export const NAMES = ['n1', 'n2', 'n3'].map(asServerId)

const PROTOCOLS = { none: 'raft', leader: 'raft-lease', quorum: 'raft-quorum-leases' } as const

export type Answer = Parameters<QuorumHost['reply']>[1]

/**
 * One run of a Raft member, from a start to the next restart. The test receives its answers, and decides when
 * a flush of its store may begin.
 */
export class Node {
  readonly name: ServerId
  readonly host: QuorumHost
  readonly answers = new Map<number, Answer>()
  readonly flushes: (() => void)[] = []

  constructor(options: ReplicaHostOptions, leases: LeaseHolders, incarnation: number) {
    const { self, store, server } = options
    const flush = store.flush.bind(store)
    store.flush = () => new Promise<void>((resolve) => this.flushes.push(resolve)).then(flush)
    const queue = server.scheduler.queue()
    this.name = self
    this.host = new QuorumHost({
      ...options,
      leases,
      rng: new Rng(self.charCodeAt(1)).fork(`${incarnation}`),
      programRunner: runProgram,
      limits: { retainedBytesMax: 1 },
    })
    this.host.reply = (request, answer) => this.answers.set(request, answer)
    this.host.isWanted = () => true
    this.host.later = (_, piece) => queue.add(piece)
  }
}

/** A simulated cluster with one Raft group of three. The test sends requests directly to its members. */
export class QuorumWorld extends SimCluster {
  readonly nodes: ReadonlyMap<ServerId, Node>
  #requests = 0

  constructor({
    leases = 'none',
    durability = 'sync',
  }: { leases?: LeaseHolders; durability?: Durability } = {}) {
    const nodes = new Map<ServerId, Node>()
    super({
      rng: new Rng(1),
      shape: { replication: PROTOCOLS[leases], clients: 0, durability },
      environment: { ...FAULT_FREE_ENVIRONMENT, slowMessageShare: 0, slowSyncShare: 0 },
      makeHost: (process) => (options) => {
        const node = new Node(options, leases, process.incarnation)
        nodes.set(node.name, node)
        return node.host
      },
    })
    this.nodes = nodes
    this.boot()
  }

  /** Restarts a server with all the data that it has written. The server knows its group at once. */
  restart(name: ServerId): Node {
    const server = this.server(name)
    const group = this.observer.tree.config(CHAIN)
    server.disk.keeps = 'all'
    server.stores.get(CHAIN)?.seal()
    server.crash()
    server.boot()
    server.process.run(() => group && server.server?.learnConfig(group))
    return this.nodes.get(name) as Node
  }

  /** Isolates this member, and reconnects any other. Messages that were held back by a partition are lost. */
  cutOnly(node: Node | null): void {
    for (const a of NAMES) for (const b of NAMES) this.network.break(a, b)
    this.heal()
    for (const other of NAMES) if (node !== null && other !== node.name) this.cut(node.name, other)
  }

  /** @throws {Error} if an invariant was violated during this time. */
  async pass(ms: number): Promise<void> {
    await this.runForSeconds(ms / 1000)
    if (this.failure !== null) throw new Error(this.failure.what)
  }

  async elected(): Promise<Node> {
    await this.until(() => this.isWhole, 10)
    await this.pass(100)
    const leader = [...this.nodes.values()].find(({ host }) => host.raft?.role.type === 'leader')
    if (leader === undefined) throw new Error('nobody leads')
    return leader
  }

  /** Gives a member a request. @returns the answer, if it arrives within a few round trips and syncs. */
  async ask(node: Node, make: (request: RequestId) => ReplicaHostEvent): Promise<Answer | undefined> {
    const request = asRequestId(++this.#requests)
    const { process, server } = this.server(node.name)
    process.run(() => {
      server?.tellTime()
      node.host.step(make(request))
    })
    await this.pass(20)
    return node.answers.get(request)
  }
}

const text = (value: Uint8Array) => new TextDecoder().decode(value)

export function put(world: QuorumWorld, node: Node, key: string, value: string): Promise<Answer | undefined> {
  const bytes = new TextEncoder().encode(value)
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const
  const command = { type: 'put', key: asKey(key), value: bytes, expiry, condition: null } as const
  return world.ask(node, (request) => ({
    type: 'write',
    request,
    owner: NON_USER_SESSION_OWNER,
    identity: null,
    command,
  }))
}

export async function get(world: QuorumWorld, node: Node, key: string, weak = false) {
  const consistency = { type: weak ? 'eventual' : 'strong' } as const
  const command = { type: 'get', keys: [asKey(key)] } as const
  const options = { consistency, atLeast: NO_SEQ }
  const answer = await world.ask(node, (request) => ({ type: 'read', request, command, options }))
  if (answer?.type !== 'values') return answer
  const [value] = answer.values
  return value == null ? null : text(value.value)
}

export const othersOf = (world: QuorumWorld, node: Node) =>
  [...world.nodes.values()].filter((one) => one !== node)
