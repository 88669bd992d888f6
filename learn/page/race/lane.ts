import type { ReadPolicy } from '../../../client/core/events.ts'
import type { Batch } from '../../../protocol/codec/batch.ts'
import type { WriteCommand } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { isProbe } from '../../../protocol/peer-messages.ts'
import { slotOf } from '../../../protocol/slots.ts'
import { outputOf } from '../../../sim/client/kv-operations.ts'
import type { Waiter } from '../../../sim/client/sim-client.ts'
import { SimCluster } from '../../../sim/cluster.ts'
import { CALM } from '../../../sim/cluster-shape.ts'
import type { ParcelView } from '../../../sim/kernel/parcel.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import { raftEntryCount } from '../../../sim/quorum-groups.ts'
import { type SimDataServer, STORE_LISTENER } from '../../../sim/server/sim-data-server.ts'
import { askedOf } from '../board/visitor-client.ts'
import {
  type Conditions,
  indexOfPosition,
  KEYS,
  lengthMsOf,
  MACHINES,
  PROTOCOLS,
  type ProtocolName,
  type Request,
  replicasAtA,
  requestsOf,
} from './conditions.ts'
import {
  busyAt,
  clientAt,
  figuresAt,
  type LaneRecord,
  membersAt,
  type Purpose,
  type ShownLane,
  type Traffic,
  type View,
} from './record.ts'

const STEP_MS = 50
/** Long enough that no request times out during a race. */
const TIMEOUT_MS = 60_000
/**
 * A client has at most this many reads and this many writes in flight. Further requests wait in a queue, and
 * the wait counts towards their latency.
 */
const WINDOW = 24

/**
 * A lane is one protocol's part of a side-by-side comparison (a race). It holds a simulated cluster of real
 * servers and clients, and the record of its run.
 */
export class Lane implements ShownLane {
  readonly protocol: ProtocolName
  readonly conditions: Conditions
  readonly cluster: SimCluster
  readonly record: LaneRecord
  /** The simulation has been recorded up to this time. The value is negative until the cluster is ready. */
  recordedMs = -1
  #startUs = 0
  #replicas: readonly SimDataServer[] = []
  /** The names of the processes, in the order in which the record numbers them. */
  #names: readonly string[] = []
  readonly #windows = new Map<string, { open: number; readonly queue: Request[] }>()

  constructor(protocol: ProtocolName, conditions: Conditions) {
    const { replicas, seed } = conditions
    const { replication } = PROTOCOLS[protocol]
    const [delayUs, syncUs] = [MACHINES.delayMs * 1000, MACHINES.syncMs * 1000]
    this.protocol = protocol
    this.conditions = conditions
    this.record = { requests: requestsOf(conditions), flights: [], answers: [], work: [], lineups: [] }
    this.cluster = new SimCluster({
      rng: new Rng(seed).fork('race'),
      shape: { replication, servers: replicas, replicationFactor: replicas, clients: 2, iterationUs: 20 },
      environment: {
        ...CALM,
        latencyUs: [delayUs, delayUs],
        fsyncUs: [syncUs, syncUs],
        slowMessageShare: 0,
        slowSyncShare: 0,
      },
    })
  }

  /** Runs the race, and yields after each small piece of work. @throws {Error} an invariant is broken. */
  async *run(): AsyncGenerator<void> {
    const { cluster, conditions, record } = this
    cluster.boot()
    while (!cluster.isWhole) yield await this.#pass()
    this.#locate()
    yield* this.#warmUp()
    this.#start()
    for (let atMs = 0; this.recordedMs < lengthMsOf(conditions); atMs += STEP_MS) {
      record.lineups.push({ atMs, members: cluster.members().map(({ name }) => this.#names.indexOf(name)) })
      this.recordedMs = atMs
      yield await this.#pass()
    }
  }

  trafficAt(nowMs: number): Traffic {
    const flying = this.record.flights.filter(({ sentMs, arrivesMs }) => sentMs <= nowMs && nowMs < arrivesMs)
    return { members: membersAt(this.record, nowMs), flying }
  }

  viewAt(nowMs: number): View {
    const { record, conditions } = this
    return {
      ...this.trafficAt(nowMs),
      figures: figuresAt(record, nowMs),
      busy: Array.from({ length: conditions.replicas }, (_, replica) => busyAt(record, { replica, nowMs })),
      clients: [0, 1].map((client) => clientAt(record, { client, nowMs })),
    }
  }

  async #pass(): Promise<void> {
    await this.cluster.seconds(STEP_MS / 1000)
    if (this.cluster.failure !== null) throw new Error(this.cluster.failure.what)
  }

  get #nowMs(): number {
    return (this.cluster.scheduler.nowUs - this.#startUs) / 1000
  }

  /** Gives each process its site. The coordinator is at site A. */
  #locate(): void {
    const { cluster } = this
    this.#replicas = cluster.members()
    this.#names = [...this.#replicas, ...cluster.clients].map(({ process }) => process.name)
    for (const from of cluster.processes.keys())
      for (const to of cluster.processes.keys())
        cluster.network.slow(from, to, this.#delayMs({ from, to }) / MACHINES.delayMs)
  }

  #delayMs({ from, to }: { from: string; to: string }): number {
    const { conditions } = this
    const isAtB = (name: string) => {
      const index = this.#names.indexOf(name)
      return index >= replicasAtA(conditions) && index !== conditions.replicas
    }
    return MACHINES.delayMs + (isAtB(from) === isAtB(to) ? 0 : conditions.distanceMs)
  }

  /** Writes every key, opens all connections, and lets the clients learn which replica is near. */
  async *#warmUp(): AsyncGenerator<void> {
    for (const client of this.cluster.clients) client.boot()
    const { readsAt } = PROTOCOLS[this.protocol]
    const isAny = readsAt === 'any'
    for (const kind of ['write', 'read', 'read'] as const) {
      let open = KEYS.length
      for (const [i, key] of KEYS.entries())
        this.#submit({ atMs: 0, client: i % 2, kind, key }, isAny ? 'spread' : readsAt, () => open--)
      while (open > 0) yield await this.#pass()
    }
  }

  #start(): void {
    const { cluster, conditions, record } = this
    const { scheduler, network } = cluster
    const { crash } = conditions
    this.#startUs = scheduler.nowUs
    for (const [index, { disk }] of this.#replicas.entries()) disk.slowness = this.#slownessOf(index)
    for (const request of record.requests) scheduler.after(request.atMs * 1000, () => this.#ask(request))
    if (crash !== null)
      scheduler.after(crash.atMs * 1000, () =>
        this.#replicas[indexOfPosition(crash.position, conditions)]?.crash(),
      )
    network.watcher = {
      sent: (parcel) => this.#onParcel(parcel, 'from'),
      handles: (parcel) => {
        this.#onParcel(parcel, 'to')
        return parcel.payload
      },
      lost: () => {},
    }
  }

  #slownessOf(replica: number): number {
    return replica === indexOfPosition(this.conditions.slow, this.conditions) ? this.conditions.slowness : 1
  }

  /** Charges the CPU time of a message to its sender or receiver, and records the message when it is sent. */
  #onParcel(parcel: ParcelView, end: 'from' | 'to'): void {
    if (parcel.listener !== STORE_LISTENER) return
    const ends = { from: this.#names.indexOf(parcel.from), to: this.#names.indexOf(parcel.to) }
    const contents = contentsOf(parcel.payload as Batch)
    if (contents.length === 0) return
    if (end === 'from') {
      const purpose = contents.find((each) => each.purpose !== 'other')?.purpose ?? 'other'
      const sentMs = this.#nowMs
      const arrivesMs = sentMs + this.#delayMs(parcel)
      this.record.flights.push({ ...ends, purpose, messages: contents.length, sentMs, arrivesMs })
    }
    const replica = ends[end]
    const process = this.#replicas[replica]?.process
    if (process === undefined) return
    for (const { purpose, values } of contents) {
      const ms = (MACHINES.messageMs + values * MACHINES.valueMs) * this.#slownessOf(replica)
      const fromMs = (process.occupy(Math.round(ms * 1000)) - this.#startUs) / 1000
      this.record.work.push({ replica, purpose, fromMs, untilMs: fromMs + ms })
    }
  }

  /**
   * Chooses where clients send reads. If the protocol allows reads at any replica, clients use round-robin.
   * But if one replica is slow or there are two sites, they use the replica that answers fastest.
   */
  get #policy(): ReadPolicy {
    const { readsAt } = PROTOCOLS[this.protocol]
    if (readsAt !== 'any') return readsAt
    return this.conditions.distanceMs > 0 || this.conditions.slowness > 1 ? 'nearest' : 'spread'
  }

  #ask(request: Request): void {
    const name = `${request.client} ${request.kind}`
    const slots = this.#windows.get(name) ?? { open: 0, queue: [] }
    this.#windows.set(name, slots)
    if (slots.open === WINDOW) {
      slots.queue.push(request)
      return
    }
    slots.open++
    this.#submit(request, this.#policy, () => {
      this.record.answers.push({ request, atMs: this.#nowMs, tookMs: this.#nowMs - request.atMs })
      slots.open--
      const next = slots.queue.shift()
      if (next !== undefined) this.#ask(next)
    })
  }

  #submit({ client, kind, key }: Request, policy: ReadPolicy, onAnswer: () => void): void {
    const { history, clients } = this.cluster
    const value = String(history.operations)
    const { input, command } = askedOf(kind === 'read' ? { type: 'get', key } : { type: 'put', key, value })
    const id = history.invoke(`request ${value}`, input)
    const waiter: Waiter = {
      done: (result) => {
        history.ok(id, outputOf(input, result) ?? {})
        onAnswer()
      },
      failed: (error) => this.cluster.fail('bug', error.message),
    }
    const common = {
      destination: { type: 'slot', slot: slotOf(key as Key) },
      timeoutMs: TIMEOUT_MS,
      bytes: 64,
    } as const
    clients[client]?.submit(
      command.type === 'get'
        ? { ...common, type: 'read', command, consistency: { type: 'strong' }, policy }
        : { ...common, type: 'write', command: command as WriteCommand },
      waiter,
    )
  }
}

interface Content {
  readonly purpose: Purpose
  readonly values: number
}

const CLIENT_CONTENTS: Readonly<Record<string, Content>> = {
  read: { purpose: 'read', values: 0 },
  'read-reply': { purpose: 'read', values: 1 },
  write: { purpose: 'write', values: 1 },
  'write-reply': { purpose: 'write', values: 0 },
}

function contentsOf(batch: Batch): Content[] {
  if (batch.type !== 'chain')
    return batch.messages.map(({ type }) => CLIENT_CONTENTS[type] ?? { purpose: 'other', values: 0 })
  // Probes serve the manager, and are the same in all protocols. So they are no part of the race.
  const items = batch.items.filter(({ message }) => !isProbe(message))
  return items.map(({ message }) => {
    const appended = message.type === 'append' ? message.entries.length : 0
    const values = message.type === 'encoded' ? raftEntryCount(message.payload) : appended
    return { purpose: values > 0 ? 'write' : 'other', values }
  })
}
