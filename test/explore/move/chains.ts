/** Two chains of real replicas, their links and their manager, and all that can happen to them. */
import type { ReplicaEvent } from '../../../chain/events.ts'
import { checkConfigProposalSafety } from '../../../coordinator/manager/assertions.ts'
import { planSlotMoves } from '../../../coordinator/manager/slots/slot-moves.ts'
import type { ChainConfigProposal } from '../../../coordinator/manager/view.ts'
import {
  type ChainConfig,
  type CrossChainRecipient,
  resolveCrossChainRecipients,
} from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { asEpoch, asIncarnation, asServerId, type ChainId, type ServerId } from '../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../../protocol/slots.ts'
import { StringInterner } from '../../../workbench/sim/interner.ts'
import { serializePlainData } from '../canonical.ts'
import { CoordinatorModel, toManagerView } from '../chain/coordinator.ts'
import { printEffects, printEvent } from '../chain/describe.ts'
import type { ServerStates } from '../chain/enabled-actions.ts'
import {
  type ServerEffects,
  type ServerEvent,
  type ServerSummary,
  serverMachine,
  TIME_STEP_MS,
} from '../chain/server.ts'
import { NumberAndObjectKeyedMemo } from '../memo.ts'
import { ProcessStateCache, type ProcessTransition } from '../process-states.ts'
import { LinkQueueInterner } from '../queues.ts'
import { GuaranteeViolationError } from '../search.ts'
import { MODEL_CHAIN_IDS, MODEL_KEYS, type MoveScope } from './scope.ts'
import type { StateVariable, StateVector } from './state-vector.ts'

/** Something that may happen next. */
export interface MoveModelAction {
  readonly title: string
  /**
   * A `progress` action is a step of the servers, and a `client` action a step of a client. Both must
   * eventually happen. A `choice`, such as a fault, may never happen.
   */
  readonly kind: 'progress' | 'client' | 'choice'
  readonly isPossible: () => boolean
  readonly perform: () => void
}

export const defineAction = (
  kind: MoveModelAction['kind'],
  title: string,
  isPossible: MoveModelAction['isPossible'],
  perform: MoveModelAction['perform'],
): MoveModelAction => ({ kind, title, isPossible, perform })

export interface ModelChain {
  readonly id: ChainId
  readonly coordinator: CoordinatorModel
  /** The id of the coordinator's state for this chain. */
  readonly tree: StateVariable
}

export interface ModelServer {
  readonly id: ServerId
  readonly chain: ModelChain
  /** The number that stands for the server's current state (see `ProcessStateCache`). */
  readonly local: StateVariable
  /** The messages in flight to this server, by sender. */
  readonly inbox: ReadonlyMap<ServerId, StateVariable>
}

export type ServerReplyEffect = Extract<ServerEffects['others'][number], { type: 'reply' }>

/** Callbacks through which the chains notify the clients and the checker. */
export interface ChainEventCallbacks {
  onReply(server: ModelServer, reply: ServerReplyEffect): void
  onDeath(server: ModelServer): void
  onPowerCut(chain: ModelChain): void
  onMoved(): void
}

/** Upper bound on the number of states in which a power cut may leave a head's disk. */
const DISK_STATES_MAX = 64

export const currentChainConfig = ({ coordinator, tree }: ModelChain): ChainConfig =>
  coordinator.tree(tree.value).config

export class ModelChains {
  readonly pair: readonly [ModelChain, ModelChain]
  readonly servers: readonly ModelServer[]
  readonly locals: ServerStates
  /** Lines that describe the current step, or null if no description is wanted. */
  lines: string[] | null = null
  /** Null while the initial state is prepared: no slot moves yet, and nothing is checked. */
  witness: ChainEventCallbacks | null = null
  readonly #scope: MoveScope
  readonly #ids: readonly ServerId[]
  readonly #left: Readonly<Record<'crashes' | 'powerCuts' | 'hasty' | 'cancels' | 'cuts', StateVariable>>
  /** The number of moves that have ended, and were not taken back. */
  readonly #movesDone: StateVariable
  /** 1 while no message passes between the two chains. */
  readonly #isCut: StateVariable
  readonly #packets = new StringInterner<ChainMessage | null>()
  readonly #queues = new LinkQueueInterner()
  readonly #tellings = new NumberAndObjectKeyedMemo<ChainConfig, number>()
  readonly #moves = {
    inTime: new NumberAndObjectKeyedMemo<object, ChainConfigProposal | null>(),
    overdue: new NumberAndObjectKeyedMemo<object, ChainConfigProposal | null>(),
  }

  constructor(scope: MoveScope, cells: StateVector) {
    const { members, targets, crashes, powerCuts, hasty, cancels, cuts } = scope
    const ids = Array.from({ length: members + targets }, (_, i) => asServerId(`n${i + 1}`))
    this.#scope = scope
    this.#ids = ids
    this.#left = {
      crashes: cells.add(crashes),
      powerCuts: cells.add(powerCuts),
      hasty: cells.add(hasty),
      cancels: cells.add(cancels),
      cuts: cells.add(cuts),
    }
    this.#movesDone = cells.add(0)
    this.#isCut = cells.add(0)
    this.pair = [
      newChain(MODEL_CHAIN_IDS[0], ids.slice(0, members), [[0, 16_383]], cells),
      newChain(MODEL_CHAIN_IDS[1], ids.slice(members), [], cells),
    ]
    const chainOf = (index: number) => this.pair[index < members ? 0 : 1]
    const machine = serverMachine({
      ids,
      chains: ids.map((_, i) => chainOf(i).id),
      durability: powerCuts > 0 ? 'memory' : 'sync',
      restarts: powerCuts > 0,
      // Normally a replica of this model drops committed entries immediately, unless the slot move needs
      // them. But a restarted head does not know which entries the move needs, and could not answer a retried
      // request for them. So keep the entries if both restarts (`powerCuts`) and early retries (`hasty`) can
      // happen.
      limits: {
        ...(!(powerCuts > 0 && hasty > 0) && { retainedBytesMax: 1 }),
        moveReportMs: Number.POSITIVE_INFINITY,
      },
      broken: {},
      packets: this.#packets,
    })
    this.locals = new ProcessStateCache(machine)
    this.servers = ids.map((id, i) => ({
      id,
      chain: chainOf(i),
      local: cells.add(this.locals.root(i)),
      inbox: new Map(ids.filter((from) => from !== id).map((from) => [from, cells.add()])),
    }))
  }

  stateOf({ local }: ModelServer): ServerSummary {
    return this.locals.summary(local.value)
  }

  headOf(chain: ChainId): ModelServer | undefined {
    return this.#addressed(chain, 'head')[0]
  }

  #addressed(chain: ChainId, to: CrossChainRecipient): ModelServer[] {
    return this.servers.filter(
      (one) =>
        one.chain.id === chain &&
        resolveCrossChainRecipients(to, currentChainConfig(one.chain)).some(
          ({ server }) => server === one.id,
        ),
    )
  }

  get movesDone(): number {
    return this.#movesDone.value
  }

  /**
   * Whether there is unfinished work: a slot move that has not ended, or a log entry that has not committed.
   */
  get isWaiting(): boolean {
    const isDirty = ({ base, entries, commit }: ServerSummary) => commit < base + entries.length
    return this.movesDone < this.#scope.moves || this.servers.some((server) => isDirty(this.stateOf(server)))
  }

  /** The chain that owns the moving key, according to the coordinators. */
  get owner(): ModelChain {
    return this.pair[this.movesDone % 2 === 0 ? 0 : 1]
  }

  /** Returns the number that stands for this event. Equal events get the same number. */
  event(event: ServerEvent): number {
    return this.locals.event(serializePlainData(event), () => event)
  }

  /** Returns the number that stands for the event in which a replica handles `event`. */
  step(event: ReplicaEvent): number {
    return this.event({ type: 'step', event })
  }

  /** Returns what an event would do to a server, without changing the server. */
  peek({ local }: ModelServer, event: number): ProcessTransition<ServerEffects> {
    const outcome = this.locals.move(local.value, event)
    if (typeof outcome === 'string') throw new GuaranteeViolationError(outcome)
    return outcome
  }

  give(server: ModelServer, event: number): void {
    this.lines?.push(`${server.id} <= ${printEvent(this.locals.eventOf(event))}`)
    const { to, effects } = this.peek(server, event)
    server.local.value = to
    this.lines?.push(...printEffects(effects, this.#ids, this.#packets))
    for (const sent of effects.sends) this.#post(server, this.servers[sent.to], sent.packet)
    const { coordinator, tree } = server.chain
    for (const effect of effects.others) {
      if (effect.type === 'to-chain')
        for (const to of this.#addressed(effect.chain, effect.to)) this.#post(server, to, effect.packet)
      else if (effect.type === 'report') tree.value = coordinator.report(tree.value, effect.report)
      else if (effect.type === 'reply') this.witness?.onReply(server, effect)
    }
  }

  #post(from: ModelServer, to: ModelServer | undefined, packet: number): void {
    if (this.#isCut.value === 1 && from.chain !== to?.chain) return
    const link = to !== undefined && this.stateOf(to).up ? to.inbox.get(from.id) : undefined
    if (link !== undefined) link.value = this.#queues.push(link.value, packet)
  }

  /** Advances time until every server retries its unanswered requests. */
  passTime(): void {
    const time = this.event({ type: 'time', ms: TIME_STEP_MS })
    for (const server of this.servers) if (this.stateOf(server).up) this.give(server, time)
  }

  actions(): MoveModelAction[] {
    return [
      ...this.servers.flatMap((server) => [
        ...this.#linksTo(server),
        ...this.#workOf(server),
        ...this.#faultsOf(server),
      ]),
      ...this.pair.flatMap((chain) => [
        ...this.#tellingsOf(chain),
        this.#repairOf(chain),
        ...this.#powerCutOf(chain),
      ]),
      ...this.#stepsOfMoves(),
    ]
  }

  /**
   * Returns the manager's steps in a move, and the cut that stalls a move. No time passes for this manager. A
   * deadline may pass at any moment (`cancels`), and it surely passes during a cut.
   */
  #stepsOfMoves(): MoveModelAction[] {
    const { cancels, cuts } = this.#left
    const isCut = this.#isCut
    const mayTakeBack = () => this.#nextMove('overdue')?.step === 'cancel-move'
    const cancel = () => {
      cancels.value--
      this.#move('overdue')
    }
    const mayCut = () =>
      cuts.value > 0 && isCut.value === 0 && currentChainConfig(this.pair[0]).moving !== undefined
    const cut = () => {
      cuts.value--
      isCut.value = 1
      for (const to of this.servers)
        for (const from of this.servers) {
          const link = to.inbox.get(from.id)
          if (link !== undefined && from.chain !== to.chain) link.value = 0
        }
    }
    return [
      defineAction(
        'progress',
        'the manager begins a move, orders its handover, or ends it',
        () => this.#nextMove('inTime') !== null,
        () => this.#move('inTime'),
      ),
      defineAction(
        'choice',
        'the manager takes the move back',
        () => cancels.value > 0 && mayTakeBack(),
        cancel,
      ),
      defineAction('choice', 'the two chains are cut off from each other', mayCut, cut),
      defineAction(
        'progress',
        'the deadline of the move passes',
        () => isCut.value === 1 && mayTakeBack(),
        () => this.#move('overdue'),
      ),
    ]
  }

  #linksTo(to: ModelServer): MoveModelAction[] {
    return this.servers.flatMap((from, index) => {
      const link = to.inbox.get(from.id)
      if (link === undefined) return []
      const deliver = () => {
        const packet = this.#queues.first(link.value)
        const message = this.#packets.value(packet)
        link.value = this.#queues.rest(link.value)
        if (message === null) return
        this.give(
          to,
          this.locals.arrival(index, packet, () => ({
            type: 'step',
            event: { type: 'message', from: from.id, message },
          })),
        )
      }
      const lose = () => {
        link.value = 0
      }
      return [
        defineAction('progress', `${to.id} hears ${from.id}`, () => link.value !== 0, deliver),
        defineAction(
          'choice',
          `the last messages from ${from.id} to ${to.id} are lost`,
          () => link.value !== 0 && !this.stateOf(from).up,
          lose,
        ),
      ]
    })
  }

  #workOf(server: ModelServer): MoveModelAction[] {
    const { id, local } = server
    const state = () => this.stateOf(server)
    const tick = this.event({ type: 'time', ms: 0 })
    const flush = this.event({ type: 'flush-store' })
    const sweeps = () => state().takesWrites && this.peek(server, tick).to !== local.value
    return [
      defineAction(
        'progress',
        `${id} flushes its store`,
        () => state().flushes,
        () => this.give(server, flush),
      ),
      defineAction('progress', `${id} looks for keys of other chains`, sweeps, () => this.give(server, tick)),
    ]
  }

  #tellingsOf(chain: ModelChain): MoveModelAction[] {
    const own = this.servers.filter((server) => server.chain === chain)
    const lags = (server: ModelServer) =>
      this.stateOf(server).up && this.stateOf(server).epoch < currentChainConfig(chain).epoch
    return (this.#scope.everyOrder ? own.map((server) => [server]) : [own]).map((group) => {
      const links = group.flatMap(({ inbox }) => group.flatMap(({ id }) => inbox.get(id) ?? []))
      const isPossible = () => group.some(lags) && links.every((link) => link.value === 0)
      return defineAction(
        'progress',
        `a configuration reaches ${group.map(({ id }) => id).join(' and ')}`,
        isPossible,
        () => {
          const config = currentChainConfig(chain)
          const event = this.#tellings.get(0, config, () => this.step({ type: 'config', config }))
          for (const server of group.filter(lags)) this.give(server, event)
        },
      )
    })
  }

  #faultsOf(server: ModelServer): MoveModelAction[] {
    const { crashes, hasty } = this.#left
    const crash = () => {
      crashes.value--
      this.#kill(server)
    }
    const hurry = () => {
      hasty.value--
      this.give(server, this.event({ type: 'time', ms: TIME_STEP_MS }))
    }
    const mayCrash = () =>
      crashes.value > 0 && this.stateOf(server).up && this.#living(server.chain).length > 1
    return [
      defineAction('choice', `${server.id} crashes`, mayCrash, crash),
      defineAction(
        'choice',
        `the clock of ${server.id} runs ahead`,
        () => hasty.value > 0 && this.stateOf(server).takesWrites,
        hurry,
      ),
    ]
  }

  #living(chain: ModelChain): ModelServer[] {
    return this.servers.filter((server) => server.chain === chain && this.stateOf(server).up)
  }

  #kill(server: ModelServer): void {
    this.give(server, this.event({ type: 'crash' }))
    for (const link of server.inbox.values()) link.value = 0
    this.witness?.onDeath(server)
  }

  /**
   * Lists one action for each state in which a power cut may leave the head's disk. The head then restarts.
   */
  #powerCutOf(chain: ModelChain): MoveModelAction[] {
    const { powerCuts } = this.#left
    return Array.from({ length: powerCuts.value > 0 ? DISK_STATES_MAX : 0 }, (_, choice) => {
      const isPossible = () => {
        const head = powerCuts.value > 0 ? this.headOf(chain.id) : undefined
        return head !== undefined && this.stateOf(head).serving && choice < this.stateOf(head).crashChoices
      }
      return defineAction('choice', `${chain.id} has a power cut`, isPossible, () => {
        powerCuts.value--
        const living = this.#living(chain)
        for (const server of living) this.#kill(server)
        for (const head of living.slice(0, 1)) this.give(head, this.event({ type: 'start', choice }))
        this.witness?.onPowerCut(chain)
      })
    })
  }

  /**
   * Returns the action that repairs a chain after a fault. The sessions of dead servers expire, a restarted
   * server registers, and the manager writes a new configuration.
   */
  #repairOf(chain: ModelChain): MoveModelAction {
    const { coordinator, tree } = chain
    const own = this.servers.filter((server) => server.chain === chain)
    const hasDied = (server: ModelServer) => {
      const { up, incarnation } = this.stateOf(server)
      const member = currentChainConfig(chain).members.find((one) => one.server === server.id)
      return member !== undefined && (!up || member.incarnation !== incarnation)
    }
    return defineAction(
      'progress',
      `the manager repairs ${chain.id}`,
      () => own.some(hasDied),
      () => {
        for (const server of own.filter(hasDied)) {
          const { up, incarnation, holds } = this.stateOf(server)
          tree.value = coordinator.expire(tree.value, server.id)
          if (up) tree.value = coordinator.register(tree.value, { server: server.id, incarnation, holds })
        }
        const planned = coordinator.planned(tree.value) ?? `the manager cannot repair ${chain.id}`
        if (typeof planned === 'string') throw new GuaranteeViolationError(planned)
        this.#write(planned)
      },
    )
  }

  #nextMove(when: 'inTime' | 'overdue'): ChainConfigProposal | null {
    if (this.witness === null || this.movesDone === this.#scope.moves) return null
    const [first, second] = this.pair
    return this.#moves[when].get(first.tree.value, second.coordinator.tree(second.tree.value), () => {
      const slot = slotOfKey(MODEL_KEYS[0])
      const order = {
        name: 'order',
        to: (rangesContainSlot(currentChainConfig(first).slots, slot) ? second : first).id,
        slots: [[slot, slot]],
      } as const
      const trees = this.pair.map(({ coordinator, tree }) => coordinator.tree(tree.value))
      const view = { ...toManagerView(trees, this.#scope.members), slotOrders: [order] }
      const { proposal } = planSlotMoves(view, when === 'overdue')
      if (proposal !== null) checkConfigProposalSafety(view, proposal)
      return proposal
    })
  }

  #move(when: 'inTime' | 'overdue'): void {
    const proposal = this.#nextMove(when)
    if (proposal === null) return
    this.#write(proposal)
    if (proposal.config.moving === undefined) this.#isCut.value = 0
    if (proposal.step !== 'end-move') return
    this.#movesDone.value++
    this.witness?.onMoved()
  }

  #write(proposal: ChainConfigProposal): void {
    this.lines?.push(`manager: ${proposal.reason}`)
    for (const { id, coordinator, tree } of this.pair) {
      const written = [proposal, proposal.pair].find((one) => one?.chain === id)
      if (written !== undefined) tree.value = coordinator.write(tree.value, written.config)
    }
  }
}

function newChain(
  id: ChainId,
  ids: readonly ServerId[],
  slots: ChainConfig['slots'],
  cells: StateVector,
): ModelChain {
  const coordinator = new CoordinatorModel({ replication: ids.length, broken: {} })
  const incarnation = asIncarnation(1)
  const members = ids.map((server) => ({ server, incarnation, serving: true, leaving: false }))
  // Pretend that the chain has already taken part in a slot move, because only then does a replica check that
  // its chain owns a key's slot. Before the first move, a real server checks that in its network listener,
  // which this model lacks.
  const moved = { number: 0, with: id }
  const config = { chain: id, epoch: asEpoch(1), members, joining: null, slots, moved }
  const servers = ids.map((server) => ({ server, incarnation, holds: null }))
  return { id, coordinator, tree: cells.add(coordinator.intern({ config, servers, reports: [] })) }
}
