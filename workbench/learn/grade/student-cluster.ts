/**
 * A small simulated network of a student's replicas, with FIFO links, one crash, and reconfigurations. It
 * advances by one move at a time. All graded properties are checked after each move, so a run that
 * a student steps through on the page gets the same checks as a run of the grader.
 */
import { unreachable } from '../../../protocol/invariants.ts'
import { checkLinearizability } from '../../sim/checker/check.ts'
import { describeGraderRequest, GraderClients } from './clients.ts'
import type { Config, StudentKeyVersion } from './contract.ts'
import {
  type RunnableSubmission,
  type StudentReplicaEffect,
  type StudentReplicaInputEvent,
  sanitizeForTerminal,
} from './protocol.ts'
import { type GraderMove, TestRunRecord } from './run-record.ts'

export interface StudentReplicaState {
  readonly name: string
  alive: boolean
  /** The newest epoch that this replica knows. */
  epoch: number
  /** The replica's position in the chain in that epoch. */
  role: 'head' | 'middle' | 'tail' | 'joining'
  log: readonly number[]
  versions: readonly StudentKeyVersion[]
  /** The configurations in flight to this replica. */
  readonly configs: Config[]
  /** The messages in flight to this replica, oldest first. */
  inbox: { readonly from: string; readonly message: unknown }[]
}

const KEYS = ['x', 'y']
const JOINER = 'n4'
/** Replicas that send more messages in one run are assumed never to become quiet. */
const MESSAGES_MAX = 3_000
const CHECKER_STATES_MAX = 200_000
/** Matches `(process p, 10 to 20)` in the checker's message, and captures the start time. */
const OPERATION_MENTION = /\(process [^,]+, \D*(\d+)[^)]*\)/g

export class StudentCluster {
  readonly record = new TestRunRecord()
  readonly clients = new GraderClients()
  readonly replicas: StudentReplicaState[] = []
  config: Config = { epoch: 1, members: ['n1', 'n2', 'n3'], joining: null }
  readonly #submission: RunnableSubmission
  #sentCount = 0

  constructor(submission: RunnableSubmission) {
    this.#submission = submission
  }

  async start(): Promise<void> {
    this.record.begin(`The replicas start in ${configText(this.config)}`)
    for (const name of this.config.members) await this.#startReplica(name)
    for (const replica of this.replicas) await this.#deliverConfig(replica, this.config)
  }

  /** The configurations and messages that can arrive next. */
  get arrivals(): GraderMove[] {
    const moves: GraderMove[] = []
    for (const { name: at, configs, inbox } of this.replicas) {
      if (configs.length > 0) moves.push({ type: 'config', at })
      for (const from of new Set(inbox.map(({ from }) => from))) moves.push({ type: 'deliver', at, from })
    }
    return moves
  }

  /** The requests that clients may make in this lab. */
  get possibleRequests(): GraderMove[] {
    const moves: GraderMove[] = []
    for (const at of this.config.members)
      for (const type of ['put', 'get'] as const) for (const key of KEYS) moves.push({ type, at, key })
    return moves.filter((move) => this.#submission.lab === 3 || this.mustServe(move))
  }

  /**
   * The membership changes that are possible now. Only lab 3 has any: one crash of a replica, and one join of
   * a new replica.
   */
  get changes(): GraderMove[] {
    const { members, joining } = this.config
    if (this.#submission.lab !== 3 || joining !== null) return []
    const crashCandidates = this.replicas.every(({ alive }) => alive) ? members : []
    return [
      ...crashCandidates.flatMap((at) =>
        [false, true].map((losesSent) => ({ type: 'crash', at, losesSent }) as const),
      ),
      ...(this.replicas.some(({ name }) => name === JOINER) ? [] : [{ type: 'join', at: JOINER } as const]),
    ]
  }

  /** All moves that can be made next. */
  get possible(): GraderMove[] {
    return this.record.isBroken ? [] : [...this.arrivals, ...this.possibleRequests, ...this.changes]
  }

  /** Repeats a move from another run, if it is possible in this run. @returns whether it was possible. */
  async repeat(wanted: unknown): Promise<boolean> {
    const fields = Object(wanted) as Readonly<Record<string, unknown>>
    const move = this.possible.find((one) =>
      Object.entries(one).every(([name, value]) => fields[name] === value),
    )
    if (move !== undefined) await this.makeMove(move)
    return move !== undefined
  }

  /**
   * True if the request's target has the right role to answer it: the head for a put, and the tail for a get.
   * In lab 2, every replica must answer a get.
   */
  mustServe({ type, at }: GraderMove): boolean {
    const { members } = this.config
    return type === 'put' ? at === members[0] : this.#submission.lab === 2 || at === members.at(-1)
  }

  /** Executes one of the moves that are possible now. */
  async makeMove(move: GraderMove): Promise<void> {
    await this.#perform(move)
    if (this.record.isBroken) return
    this.#checkPropagation()
    const isQuiet = this.arrivals.length === 0
    // In lab 3, a new member may lack an acknowledged write until the messages in flight have arrived.
    if (isQuiet || this.#submission.lab !== 3) this.#checkAcknowledged()
    if (isQuiet) this.#checkNothingIsPending()
  }

  replica(name: string): StudentReplicaState {
    const replica = this.replicas.find((one) => one.name === name)
    if (replica === undefined) throw new Error(`no replica is named ${name}`)
    return replica
  }

  async #perform(move: GraderMove): Promise<void> {
    switch (move.type) {
      case 'put':
      case 'get':
        return this.#sendRequest(move)
      case 'deliver': {
        const replica = this.replica(move.at)
        const oldestIndex = replica.inbox.findIndex(({ from }) => from === move.from)
        const message = replica.inbox.splice(oldestIndex, 1)[0]?.message
        this.record.begin(`${move.from} -> ${move.at}: ${messageText(message)}`, move)
        return this.#deliverEvent(replica, { type: 'message', from: move.from, message })
      }
      case 'config': {
        const config = this.replica(move.at).configs.shift() ?? this.config
        this.record.begin(`${move.at} learns of ${configText(config)}`, move)
        return this.#deliverConfig(this.replica(move.at), config)
      }
      case 'crash':
        return this.#crash(move)
      case 'join':
        this.record.begin(`${move.at} starts, and the manager lets it join`, move)
        await this.#startReplica(move.at)
        return this.#reconfigure({ members: this.config.members, joining: move.at })
      default:
        return unreachable(move)
    }
  }

  /** Delivers a client's request. If no message was in flight, it also checks how the replica reacts. */
  async #sendRequest(move: Extract<GraderMove, { key: string }>): Promise<void> {
    const wasQuiet = this.arrivals.length === 0
    const started = this.clients.startRequest(move.type, move)
    const { id: request, put: value, at, key } = started
    this.record.begin(`${started.client} asks ${at}: ${describeGraderRequest(started)}`, move)
    await this.#deliverEvent(
      this.replica(at),
      value === null ? { type: 'get', request, key } : { type: 'put', request, key, value },
    )
    if (!wasQuiet || this.record.isBroken || !this.mustServe(move)) return
    const { lab } = this.#submission
    if (lab === 3 && started.state === 'refused')
      this.record.violate(
        'serves',
        `all is quiet, every replica knows its position in the chain, and ${at} refuses #${request}`,
      )
    if (lab === 2 && value === null && this.arrivals.length > 0)
      this.record.violate(
        'local-reads',
        `no write of ${key} is on its way, and ${at} sent a message for a get`,
      )
  }

  #crash(move: GraderMove & { readonly type: 'crash' }): void {
    const { at, losesSent } = move
    this.record.begin(`${at} crashes; what it had sent ${losesSent ? 'is lost' : 'still arrives'}`, move)
    Object.assign(this.replica(at), { alive: false, inbox: [], configs: [] })
    if (losesSent)
      for (const replica of this.replicas) replica.inbox = replica.inbox.filter(({ from }) => from !== at)
    this.clients.markLostAt(at)
    this.#reconfigure({ members: this.config.members.filter((name) => name !== at), joining: null })
  }

  /** The manager decides on a new configuration. Each replica receives it at a different time. */
  #reconfigure(next: Omit<Config, 'epoch'>): void {
    this.config = { epoch: this.config.epoch + 1, ...next }
    for (const replica of this.replicas) if (replica.alive) replica.configs.push(this.config)
  }

  #startReplica(name: string): Promise<void> {
    this.replicas.push({
      name,
      alive: true,
      epoch: 0,
      role: 'joining',
      log: [],
      versions: [],
      configs: [],
      inbox: [],
    })
    return this.#deliverEvent(this.replica(name), { type: 'start', self: name })
  }

  #deliverConfig(replica: StudentReplicaState, config: Config): Promise<void> {
    const { epoch, members, joining } = config
    replica.epoch = epoch
    if (replica.name !== joining) replica.role = memberRole(replica.name, members)
    return this.#deliverEvent(replica, { type: 'config', ...config })
  }

  async #deliverEvent(replica: StudentReplicaState, event: StudentReplicaInputEvent): Promise<void> {
    if (this.record.isBroken) return
    const turn = await this.#submission.turn(replica.name, event)
    const done = this.record.recordTurn(replica.name, turn, 'done')
    if (done === null) return
    replica.log = done.log
    replica.versions = done.versions ?? []
    for (const effect of turn.effects) if (!this.record.isBroken) this.#apply(replica.name, effect)
  }

  #apply(name: string, effect: StudentReplicaEffect): void {
    if (effect.type === 'send') this.#send(name, effect)
    else if (effect.type === 'reply')
      this.#finishRequest(name, effect.request, 'answered', effect.value ?? null)
    else if (effect.type === 'refuse') this.#finishRequest(name, effect.request, 'refused', null)
    else if (effect.type === 'caught-up') {
      const { members, joining, epoch } = this.config
      this.record.note(`${name} reports that it has caught up in epoch ${effect.epoch}`)
      if (joining === name && effect.epoch === epoch)
        this.#reconfigure({ members: [...members, name], joining: null })
    }
  }

  #send(from: string, { to, message }: StudentReplicaEffect & { readonly type: 'send' }): void {
    const target = this.replicas.find(({ name }) => name === to)
    if (target === undefined || to === from)
      return this.record.violate(
        'runs',
        `${from} sent a message to ${messageText(to)}, which is not another replica`,
      )
    if (target.alive) target.inbox.push({ from, message })
    this.record.note(`${from} sends a message to ${to}`)
    this.#sentCount++
    if (this.#sentCount <= MESSAGES_MAX) return
    this.record.violate('quiet', `the replicas have sent ${MESSAGES_MAX} messages, and they go on`)
    this.record.endsGrading = true
  }

  /** Records a replica's answer or refusal, and checks the properties that it can violate. */
  #finishRequest(name: string, id: number, state: 'answered' | 'refused', value: string | null): void {
    const request = this.clients.finishRequest(id, state, value)
    const isRead = state === 'answered' && request?.put === null
    const valueText = isRead ? `: ${sanitizeForTerminal(value ?? 'nothing')}` : ''
    this.record.note(`${name} ${state === 'answered' ? 'answers' : 'refuses'} #${id}${valueText}`)
    if (request === null)
      this.record.violate('once', `${name} ${state} #${id}, for which no client was waiting`)
    if (state === 'refused' && this.#submission.lab !== 3)
      this.record.violate('answered', `${name} refused #${id}, which is allowed only in lab 3`)
    // A successful put needs no check: it cannot contradict any earlier answer.
    // A refused put does, because a get may already have returned its value.
    const isRefusedPut = state === 'refused' && request?.put !== null
    if (isRead || isRefusedPut) this.#checkHistory()
  }

  #checkHistory(): void {
    if (this.record.violations.has('linearizable')) return
    const verdict = checkLinearizability(this.clients.history(), {
      model: 'key-value',
      limits: { configurationsMax: CHECKER_STATES_MAX },
    })
    if (verdict.conclusion !== 'not-linearizable') return
    const reason = verdict.parts.find((part) => part.reason !== null)?.reason
    // The checker's message identifies operations by their start and end times, which a student would mistake
    // for step numbers. Replace the times with request ids.
    const named = reason?.replace(
      OPERATION_MENTION,
      (_, call) => `(#${this.clients.requests.find((request) => request.call === Number(call))?.id})`,
    )
    this.record.violate('linearizable', named ?? 'no order explains the answers', verdict)
  }

  /** Update Propagation (Chain Replication §3): a successor's history is a prefix of its predecessor's. */
  #checkPropagation(): void {
    const members = this.config.members
      .map((name) => this.replica(name))
      .filter(({ epoch }) => epoch === this.config.epoch)
    for (const [i, { name, log }] of members.entries()) {
      const predecessor = members[i - 1]
      if (predecessor !== undefined && log.some((request, index) => predecessor.log[index] !== request))
        this.record.violate(
          'propagation',
          `${name} holds [${log}], but ${predecessor.name} before it holds [${predecessor.log}]`,
        )
    }
  }

  #checkAcknowledged(): void {
    for (const { id, put, state } of this.clients.requests) {
      if (put === null || state !== 'answered') continue
      const lackingMember = this.config.members.find((name) => !this.replica(name).log.includes(id))
      if (lackingMember !== undefined)
        this.record.violate(
          'acknowledged',
          `put #${id} was acknowledged, and it is not in the log of ${lackingMember}`,
        )
    }
  }

  #checkNothingIsPending(): void {
    const [open] = this.clients.open
    if (open !== undefined)
      this.record.violate(
        'answered',
        `all messages have arrived, and ${describeGraderRequest(open)}, asked at ${open.at}, has no answer`,
      )
    if (this.config.joining !== null)
      this.record.violate(
        'joins',
        `all is quiet, and ${JOINER} has not reported that it caught up in epoch ${this.config.epoch}`,
      )
  }
}

function memberRole(name: string, members: readonly string[]): StudentReplicaState['role'] {
  if (name === members[0]) return 'head'
  return name === members.at(-1) ? 'tail' : 'middle'
}

const messageText = (message: unknown): string => sanitizeForTerminal(JSON.stringify(message))

const configText = ({ epoch, members, joining }: Config) =>
  `epoch ${epoch}: ${members.join(' -> ')}${joining === null ? '' : `, ${joining} joins`}`
