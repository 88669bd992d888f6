/** The clients' writes and reads in the exhaustive search of a slot move, and the checks of their answers. */
import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asRequestId, NO_SEQ } from '../../../protocol/ids.ts'
import { StringInterner } from '../../../workbench/sim/interner.ts'
import { serializePlainData } from '../canonical.ts'
import { NumberAndObjectKeyedMemo } from '../memo.ts'
import { type MachineWrapper, ProcessStateCache } from '../process-states.ts'
import { LinkQueueInterner } from '../queues.ts'
import { GuaranteeViolationError } from '../search.ts'
import {
  type ChainEventCallbacks,
  currentChainConfig,
  defineAction,
  type ModelChain,
  type ModelChains,
  type ModelServer,
  type MoveModelAction,
  type ServerReplyEffect,
} from './chains.ts'
import {
  CLIENT_STATE_MACHINE,
  type ClientEventWithConfigs,
  type ClientStepOutput,
  type ExploredClient,
  type ModelClientEvent,
  type WriteAttempt,
} from './client.ts'
import { CounterHistoryChecker, toVersionedCount, type VersionedCount } from './counter.ts'
import { MODEL_KEYS, type MoveScope } from './scope.ts'
import type { StateVariable, StateVector } from './state-vector.ts'

/**
 * The state of the client's current attempt to write. Besides these negative codes, a value of 0 or more is
 * the id of the reply that the client will receive.
 */
const TRY = { none: -1, sent: -2, taken: -3 } as const
const NO_INDEX = -1
/**
 * Fixed request ids: `LATE` for write attempts that the client has given up, and `READ` for the read. Writes
 * that a client still waits for have greater ids.
 */
const LATE = asRequestId(0)
const READ = asRequestId(1)

export class ModelClientRequests implements ChainEventCallbacks {
  readonly #chains: ModelChains
  readonly #counters: readonly [moves: CounterHistoryChecker, stays: CounterHistoryChecker]
  readonly #left: Readonly<Record<'writes' | 'reads' | 'retries', StateVariable>>
  /**
   * The write in progress: the state of its client, the counter key that it increments, and the state of its
   * newest attempt.
   */
  readonly #write: Readonly<Record<'client' | 'counter' | 'try', StateVariable>>
  /** The read in progress: its server, and the lowest count that it may return. */
  readonly #read: Readonly<Record<'server' | 'counter' | 'least', StateVariable>>
  /** The queue of write attempts that their client has given up, but that may still reach a server. */
  readonly #late: StateVariable
  readonly #clients: ProcessStateCache<ExploredClient, ClientEventWithConfigs, null, ClientStepOutput>
  readonly #queues = new LinkQueueInterner()
  readonly #causes = new StringInterner<ModelClientEvent>()
  readonly #tries = new StringInterner<WriteAttempt['message']>()
  readonly #configs = new StringInterner<ChainConfig>()
  /** Caches the numbers of recurring objects, so that each is serialized only once. */
  readonly #numbers = new NumberAndObjectKeyedMemo<object, number>()
  readonly #readEvents: readonly number[]
  /**
   * A cache. For each state of a server, it holds the value of each counter key that the server would return
   * without asking another server.
   */
  readonly #shown: (readonly (VersionedCount | null)[] | undefined)[] = []
  readonly #lost = this.#cause({ type: 'lost' })

  constructor(
    { writes, reads, retries }: MoveScope,
    chains: ModelChains,
    cells: StateVector,
    wrap: MachineWrapper,
  ) {
    this.#chains = chains
    this.#clients = new ProcessStateCache(wrap(CLIENT_STATE_MACHINE))
    this.#counters = [
      new CounterHistoryChecker(MODEL_KEYS[0], cells),
      new CounterHistoryChecker(MODEL_KEYS[1], cells),
    ]
    this.#left = { writes: cells.add(writes), reads: cells.add(reads), retries: cells.add(retries) }
    this.#write = { client: cells.add(NO_INDEX), counter: cells.add(), try: cells.add(TRY.none) }
    this.#read = { server: cells.add(NO_INDEX), counter: cells.add(), least: cells.add() }
    this.#late = cells.add()
    const options = { consistency: { type: 'strong' }, atLeast: NO_SEQ } as const
    this.#readEvents = MODEL_KEYS.map((key) =>
      chains.step({ type: 'read', request: READ, command: { type: 'get', keys: [key] }, options }),
    )
  }

  actions(): MoveModelAction[] {
    const { client, try: newest } = this.#write
    const { writes, retries } = this.#left
    const woken = this.#cause({ type: 'woken' })
    const mayRetry = () => retries.value > 0 && newest.value !== TRY.none && newest.value !== this.#lost
    return [
      ...MODEL_KEYS.map((key, counter) => {
        const cause = this.#cause({ type: 'increment', key })
        const isPossible = () => client.value === NO_INDEX && writes.value > 0
        return defineAction('choice', `a client increments "${key}"`, isPossible, () =>
          this.#begin(counter, cause),
        )
      }),
      defineAction(
        'client',
        'its try arrives',
        () => newest.value === TRY.sent,
        () => this.#arrive(),
      ),
      defineAction(
        'client',
        'the client hears of its try',
        () => newest.value >= 0,
        () => this.#tell(newest.value),
      ),
      defineAction(
        'client',
        'the client has paused',
        () => client.value !== NO_INDEX && newest.value === TRY.none,
        () => this.#tell(woken),
      ),
      defineAction('choice', 'the client loses its connection', mayRetry, () => this.#retry()),
      defineAction(
        'choice',
        'an old try arrives',
        () => this.#late.value !== 0,
        () => this.#arriveLate(),
      ),
      ...this.#chains.servers.flatMap((server, index) => this.#readsAt(server, index)),
    ]
  }

  // Writes.

  get #sent(): WriteAttempt | null {
    const client = this.#write.client.value
    return client === NO_INDEX ? null : this.#clients.summary(client).sent
  }

  /**
   * The request id of the write attempt that the client waits for. The id decreases with each retry, so every
   * earlier attempt has a greater one.
   */
  get #awaited(): number {
    return READ + 1 + this.#left.retries.value
  }

  #counter({ value }: StateVariable): CounterHistoryChecker {
    return this.#counters[value === 0 ? 0 : 1]
  }

  #cause(cause: ModelClientEvent): number {
    return this.#causes.id(serializePlainData(cause), cause)
  }

  #begin(counter: number, cause: number): void {
    const session = this.#left.writes.value--
    this.#write.client.value = this.#numbers.get(session, CLIENT_STATE_MACHINE, () =>
      this.#clients.root(session),
    )
    this.#write.counter.value = counter
    this.#counter(this.#write.counter).asked.value++
    this.#tell(cause)
  }

  #tell(cause: number): void {
    const { client, counter, try: newest } = this.#write
    const chains = this.#chains.pair.map(currentChainConfig)
    const map = chains.map((config) =>
      this.#numbers.get(0, config, () => this.#configs.id(serializePlainData(config), config)),
    )
    const news = this.#clients.event(`${cause} ${map}`, () => ({ ...this.#causes.value(cause), chains }))
    const outcome = this.#clients.move(client.value, news)
    if (typeof outcome === 'string') throw new GuaranteeViolationError(outcome)
    const { sent, result } = this.#clients.summary(outcome.to)
    client.value = result === null ? outcome.to : NO_INDEX
    newest.value = sent === null ? TRY.none : TRY.sent
    if (sent !== null) this.#chains.lines?.push(`client -> ${sent.to} ${sent.message.command.type}`)
    if (result !== null) counter.value = 0
  }

  #eventOf(message: WriteAttempt['message'], id: number): number {
    const { identity, command } = message
    const write = {
      type: 'write',
      request: asRequestId(id),
      owner: NON_USER_SESSION_OWNER,
      identity,
      command,
    } as const
    return this.#numbers.get(id, message, () => this.#chains.step(write))
  }

  #arrive(): void {
    const sent = this.#sent
    const server = this.#chains.servers.find((one) => one.id === sent?.to && this.#chains.stateOf(one).up)
    this.#write.try.value = server === undefined ? this.#lost : TRY.taken
    if (server !== undefined && sent !== null)
      this.#chains.give(server, this.#eventOf(sent.message, this.#awaited))
  }

  #retry(): void {
    const sent = this.#sent
    if (sent !== null && this.#write.try.value === TRY.sent) {
      const number = () => this.#tries.id(serializePlainData({ ...sent.message, call: 0 }), sent.message)
      this.#late.value = this.#queues.push(this.#late.value, this.#numbers.get(0, sent, number))
    }
    this.#left.retries.value--
    this.#tell(this.#lost)
  }

  /**
   * Delivers a write attempt that its client has given up. It reaches the server that is now the head of its
   * chain.
   */
  #arriveLate(): void {
    const message = this.#tries.value(this.#queues.first(this.#late.value))
    this.#late.value = this.#queues.rest(this.#late.value)
    const head = this.#chains.headOf(message.chain)
    if (head !== undefined) this.#chains.give(head, this.#eventOf(message, LATE))
  }

  // Reads.

  #readsAt(server: ModelServer, index: number): MoveModelAction[] {
    const { reads } = this.#left
    const read = this.#read
    return this.#readEvents.map((event, counter) => {
      const asksAnother = () => {
        const { sends, others } = this.#chains.peek(server, event).effects
        return sends.length > 0 || others.some(({ type }) => type === 'to-chain')
      }
      const isPossible = () => reads.value > 0 && read.server.value === NO_INDEX && asksAnother()
      return defineAction(
        'choice',
        `a client reads "${MODEL_KEYS[counter]}" at ${server.id}`,
        isPossible,
        () => {
          reads.value--
          read.server.value = index
          read.counter.value = counter
          read.least.value = this.#counter(read.counter).seen.value
          this.#chains.give(server, event)
        },
      )
    })
  }

  #endRead(): void {
    this.#read.server.value = NO_INDEX
    this.#read.counter.value = this.#read.least.value = 0
  }

  #shownAt(server: ModelServer): readonly (VersionedCount | null)[] {
    const shown =
      this.#shown[server.local.value] ??
      this.#readEvents.map((event) => {
        const reply = this.#chains
          .peek(server, event)
          .effects.others.find((effect) => effect.type === 'reply')
        return reply?.result.type === 'values' ? toVersionedCount(reply.result.values[0] ?? null) : null
      })
    this.#shown[server.local.value] = shown
    return shown
  }

  // Checks of the servers' answers.

  #ownerOf(counter: CounterHistoryChecker): ModelChain {
    return counter === this.#counters[0] ? this.#chains.owner : this.#chains.pair[0]
  }

  /**
   * Checks that no server returns an older count than any other. It reads each key at all servers in two
   * rounds, so that every server is read after every other.
   */
  observe(): void {
    for (let round = 0; round < 2; round++) {
      for (const server of this.#chains.servers) {
        const shown = this.#shownAt(server)
        this.#counters.forEach((counter, i) => {
          const count = shown[i] ?? null
          if (count === null) return
          const owner = this.#ownerOf(counter)
          if (server.chain !== owner)
            throw new GuaranteeViolationError(
              `OneOwner: ${server.id} of ${server.chain.id} shows "${counter.key}", which belongs to ${owner.id}`,
            )
          counter.shown(server.id, count)
        })
      }
    }
  }

  /** Returns why a client is still waiting, or null if all are served. */
  get unserved(): string | null {
    if (this.#write.client.value !== NO_INDEX) return 'a write is not answered'
    if (this.#read.server.value !== NO_INDEX) return 'a read is not answered'
    for (const server of this.#chains.servers) {
      const isHidden = (counter: CounterHistoryChecker, i: number) =>
        this.#ownerOf(counter) === server.chain && this.#shownAt(server)[i] === null
      if (this.#chains.stateOf(server).up && this.#counters.some(isHidden))
        return `${server.id} does not show a key of its chain`
    }
    return null
  }

  /**
   * Checks that a write's outcome is already committed when the server sends it to the client. To find out,
   * it simulates a retry of the write: the head answers a retry immediately only if the outcome is committed.
   */
  #checkCommitted(server: ModelServer, { message }: WriteAttempt): void {
    const { others } = this.#chains.peek(server, this.#eventOf(message, LATE)).effects
    if (!others.some(({ type }) => type === 'reply'))
      throw new GuaranteeViolationError(
        `ExactlyOnce: ${server.id} tells an outcome that its chain may still forget`,
      )
  }

  onReply(server: ModelServer, { request, result }: ServerReplyEffect): void {
    const { id } = server
    if (result.type === 'values')
      this.#counter(this.#read.counter).shown(
        id,
        toVersionedCount(result.values[0] ?? null),
        this.#read.least.value,
      )
    if (request === READ || result.type === 'values' || result.type === 'page') return this.#endRead()
    if (request !== this.#awaited) return
    if (result.type !== 'failure' && this.#sent !== null) this.#checkCommitted(server, this.#sent)
    if (result.type === 'written')
      this.#counter(this.#write.counter).written(id, { count: result.number ?? 0, version: result.version })
    this.#write.try.value = this.#numbers.get(0, result, () => this.#cause({ type: 'answer', result }))
  }

  onDeath(server: ModelServer): void {
    if (this.#chains.servers[this.#read.server.value] === server) this.#endRead()
    if (this.#write.try.value === TRY.taken && this.#sent?.to === server.id)
      this.#write.try.value = this.#lost
  }

  onPowerCut(chain: ModelChain): void {
    for (const counter of this.#counters) if (this.#ownerOf(counter) === chain) counter.onPowerCut()
  }

  onMoved(): void {
    this.#counters[0].onMoved()
  }
}
