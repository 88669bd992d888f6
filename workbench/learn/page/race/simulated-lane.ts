import type { MessageBatch } from '../../../../protocol/codec/batch.ts'
import type { WriteCommand } from '../../../../protocol/commands.ts'
import type { Key } from '../../../../protocol/ids.ts'
import { isHealthProbeOrReply } from '../../../../protocol/peer-messages.ts'
import { slotOfKey } from '../../../../protocol/slots.ts'
import type { MachineWatcher } from '../../../compare/simulate/machines.ts'
import { SimulatedTestbed } from '../../../compare/simulate/testbed.ts'
import { HistoryRecorder } from '../../../sim/client/history-recorder.ts'
import { toCheckerOutput } from '../../../sim/client/kv-operations.ts'
import type { OperationCallbacks } from '../../../sim/client/sim-client.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import type { YieldToBrowser } from '../board/run.ts'
import { toCommandAndCheckerInput } from '../board/visitor-client.ts'
import {
  generateRaceRequests,
  type RaceConditions,
  type RaceProtocolName,
  type RaceWorkloadRequest,
  raceDurationMs,
  WORKLOAD_KEYS,
} from './conditions.ts'
import { raceConditionsToTestbedOptions } from './experiment.ts'
import {
  type LaneRecord,
  type LaneTraffic,
  type LaneView,
  laneStatisticsAtTime,
  type MessagePurpose,
  memberReplicasAtTime,
  type RaceLane,
  raceClientViewAtTime,
  replicaBusyFractionsAtTime,
} from './record.ts'

/** The simulation advances by this much at a time. Between two steps, it yields and samples the members. */
const STEP_MS = 50
/** The timeout of a request. It is so long that no request times out during a race. */
const TIMEOUT_MS = 60_000
/**
 * A client has at most this many reads and this many writes in flight. Further requests wait in a queue, and
 * the wait counts towards their latency.
 */
const IN_FLIGHT_MAX = 24

/**
 * A lane is one protocol's part of a race. It holds a simulated cluster of real
 * servers and clients, and the record of its run.
 */
export class SimulatedLane implements RaceLane {
  readonly protocol: RaceProtocolName
  readonly conditions: RaceConditions
  readonly record: LaneRecord
  /** The clients' calls and answers, for the linearizability checker. */
  readonly history: HistoryRecorder
  /** The simulation has been recorded up to this time. The value is negative until the cluster is ready. */
  recordedMs = -1
  readonly #testbed: SimulatedTestbed
  /** When the race began on the simulator's clock, or null during the warm-up. */
  #startMs: number | null = null
  /** The names of the replicas and the clients, in the order in which the record numbers them. */
  #names: readonly string[] = []
  /** The number of requests in flight and the queue of unsent ones, for each client and kind of request. */
  readonly #windows = new Map<string, { inFlight: number; readonly queue: RaceWorkloadRequest[] }>()

  constructor(
    protocol: RaceProtocolName,
    conditions: RaceConditions,
    requests: readonly RaceWorkloadRequest[] = generateRaceRequests(conditions),
  ) {
    this.protocol = protocol
    this.conditions = conditions
    this.record = { requests, flights: [], answers: [], work: [], memberSamples: [] }
    this.#testbed = new SimulatedTestbed({
      ...raceConditionsToTestbedOptions(protocol, conditions),
      rng: new Rng(conditions.seed).fork('race'),
      // By default, a client listens for early answers only after several writes. A race may have just one.
      listens: 'always',
    })
    this.history = new HistoryRecorder(this.#testbed.cluster.scheduler)
  }

  /**
   * Runs the race, and yields after each step of `stepMs`.
   *
   * @throws {Error} a process has found a bug.
   */
  async *run(stepMs = STEP_MS): AsyncGenerator<void> {
    const { conditions, record } = this
    const testbed = this.#testbed
    yield await testbed.begin()
    this.#names = [...testbed.replicas, ...testbed.clients].map(({ name }) => name)
    yield* this.#warmUp()
    this.#startMs = testbed.nowMs
    testbed.startFaults()
    for (const request of record.requests)
      testbed.cluster.scheduler.after(request.atMs * 1000, () => this.#submitOrQueue(request))
    for (let atMs = 0; this.recordedMs < raceDurationMs(conditions); atMs += stepMs) {
      record.memberSamples.push({ atMs, members: testbed.members().map((name) => this.#names.indexOf(name)) })
      this.recordedMs = atMs
      yield await testbed.pass(stepMs)
    }
  }

  /**
   * Runs the race from its start until `untilMs` is recorded.
   *
   * @throws {Error} a process has found a bug.
   */
  async runUntil(untilMs: number, yieldToBrowser: YieldToBrowser | null): Promise<void> {
    for await (const _ of this.run()) {
      if (this.recordedMs >= untilMs) return
      await yieldToBrowser?.()
    }
  }

  /** Returns whether a replica of a chain holds a dirty value, at the time that the simulation has reached. */
  isDirty(replica: number): boolean {
    const chains = this.#testbed.replicas[replica]?.server.replicas?.values() ?? []
    return [...chains].some(({ log }) => !log.dirtyKeys().next().done)
  }

  trafficAt(nowMs: number): LaneTraffic {
    const flying = this.record.flights.filter(({ sentMs, arrivesMs }) => sentMs <= nowMs && nowMs < arrivesMs)
    return { members: memberReplicasAtTime(this.record, nowMs), flying }
  }

  viewAt(nowMs: number): LaneView {
    const { record, conditions } = this
    return {
      ...this.trafficAt(nowMs),
      figures: laneStatisticsAtTime(record, nowMs),
      busy: Array.from({ length: conditions.replicas }, (_, replica) =>
        replicaBusyFractionsAtTime(record, { replica, nowMs }),
      ),
      clients: [0, 1].map((client) => raceClientViewAtTime(record, { client, nowMs })),
    }
  }

  /** The time since the start of the race. */
  get #raceTimeMs(): number {
    return this.#testbed.nowMs - (this.#startMs ?? 0)
  }

  /**
   * Applies the speeds of the machines and links. Then it writes every key and reads it twice, which opens
   * all connections, and lets the clients learn which replica is near.
   */
  async *#warmUp(): AsyncGenerator<void> {
    const testbed = this.#testbed
    testbed.applyConditions(this.#machineWatcher)
    for (const kind of ['write', 'read', 'read'] as const) {
      let inFlight = WORKLOAD_KEYS.length
      for (const [i, key] of WORKLOAD_KEYS.entries())
        this.#submit({ atMs: 0, client: i % 2, kind, key }, () => inFlight--)
      while (inFlight > 0) yield await testbed.pass(STEP_MS)
    }
  }

  readonly #machineWatcher: MachineWatcher = {
    onMessage: ({ from, to, batch, leftUs, arrivesUs }) => {
      const purposes = purposesIn(batch, this.conditions)
      if (this.#startMs === null || purposes.length === 0) return
      this.record.flights.push({
        from: this.#names.indexOf(from),
        to: this.#names.indexOf(to),
        purpose: mainPurpose(purposes),
        messages: purposes.length,
        sentMs: leftUs / 1000 - this.#startMs,
        arrivesMs: arrivesUs / 1000 - this.#startMs,
      })
    },
    onWork: ({ host, batch, fromUs, untilUs }) => {
      if (this.#startMs === null) return
      this.record.work.push({
        replica: this.#names.indexOf(host),
        // Work without a batch is the storing of values.
        purpose: batch === null ? 'write' : mainPurpose(purposesIn(batch, this.conditions)),
        fromMs: fromUs / 1000 - this.#startMs,
        untilMs: untilUs / 1000 - this.#startMs,
      })
    },
  }

  #submitOrQueue(request: RaceWorkloadRequest): void {
    const windowName = `${request.client} ${request.kind}`
    const requestWindow = this.#windows.get(windowName) ?? { inFlight: 0, queue: [] }
    this.#windows.set(windowName, requestWindow)
    if (requestWindow.inFlight === IN_FLIGHT_MAX) {
      requestWindow.queue.push(request)
      return
    }
    requestWindow.inFlight++
    this.#submit(request, () => {
      const atMs = this.#raceTimeMs
      this.record.answers.push({ request, atMs, tookMs: atMs - request.atMs })
      requestWindow.inFlight--
      const next = requestWindow.queue.shift()
      if (next !== undefined) this.#submitOrQueue(next)
    })
  }

  /** Sends a request through its client, and records it in `history`. */
  #submit(request: RaceWorkloadRequest, onAnswer: () => void): void {
    const { history } = this
    const { cluster, clients } = this.#testbed
    const { client, kind, key } = request
    const { valueBytes } = this.conditions
    // Every write has its own value, so that the checker can tell which write a read has seen.
    const value = String(history.operations).padEnd(valueBytes, '.')
    const { input, command } = toCommandAndCheckerInput(
      kind === 'read' ? { type: 'get', key } : { type: 'put', key, value },
    )
    const id = history.invoke(`request ${history.operations}`, input)
    const callbacks: OperationCallbacks = {
      done: (result) => {
        history.ok(id, toCheckerOutput(input, result) ?? {})
        onAnswer()
      },
      failed: ({ code, outcome, message }) => {
        if (kind === 'read' || outcome === 'definite') return cluster.fail('bug', message)
        // In a leaderless protocol, the client does not repeat a write that it sent to a member that has
        // died. So submit it as a new write, as an application would.
        history.info(id, code)
        this.#submit(request, onAnswer)
      },
    }
    const destination = { type: 'slot', slot: slotOfKey(key as Key) } as const
    const clientPolicy = request.policy ?? clients[client]?.policy ?? 'spread'
    // During the warm-up, a client with the policy `nearest` tries all replicas, to learn which is near.
    const policy = this.#startMs === null && clientPolicy === 'nearest' ? 'spread' : clientPolicy
    const common = { destination, policy, timeoutMs: TIMEOUT_MS, bytes: valueBytes }
    clients[client]?.submit(
      command.type === 'get'
        ? { ...common, type: 'read', command, consistency: { type: 'strong' } }
        : { ...common, type: 'write', command: command as WriteCommand },
      callbacks,
    )
  }
}

/** The purposes of the messages between a client and a replica, by message type. */
const CLIENT_PURPOSES: Readonly<Record<string, MessagePurpose>> = {
  read: 'read',
  'read-reply': 'read',
  write: 'write',
  'write-reply': 'write',
  'early-answer': 'write',
}

/** Returns the purpose of each message in a batch. Between replicas, a message with a value is a write. */
function purposesIn(batch: MessageBatch, { valueBytes }: RaceConditions): MessagePurpose[] {
  if (batch.type !== 'chain') return batch.messages.map(({ type }) => CLIENT_PURPOSES[type] ?? 'other')
  // Health probes only inform the manager, and are the same in all protocols. So they are not shown.
  const items = batch.items.filter(({ message }) => !isHealthProbeOrReply(message))
  return items.map(({ message }) => {
    if (message.type === 'append') return message.entries.length > 0 ? 'write' : 'other'
    // The other protocols send encoded messages. One that is as large as a value is assumed to carry one.
    return message.type === 'encoded' && message.payload.length >= valueBytes ? 'write' : 'other'
  })
}

/** Returns the purpose of a whole batch: that of its first read or write, or else `other`. */
const mainPurpose = (purposes: readonly MessagePurpose[]): MessagePurpose =>
  purposes.find((each) => each !== 'other') ?? 'other'
