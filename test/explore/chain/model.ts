/**
 * The model of a small chain (docs/internals/chain.md, failover.md and leases.md). It allows every order
 * of deliveries, syncs, configuration changes, client requests and faults, one at a time. The replicas and
 * the planner are the real code.
 *
 * It makes these simplifications, which hide no bug that the scope would otherwise show:
 * - An iteration has one event. Events that arrive together are modelled as consecutive iterations.
 * - A sync covers one position. A group commit is modelled as several syncs in a row.
 * - The coordinator is one value and receives reports at once. The manager may read it arbitrarily late.
 * - Time stands still while any step is possible without it. Then all servers retry together. `hasty` lets
 *   the clock of one server run ahead.
 * - A lease is a flag, and a session may expire only after its lease has. That order stands for the
 *   manager's fence and its wait (docs/internals/leases.md), which the simulator checks.
 * - Clients do not retry, and write without a session. A write is sent once, to a server that believes that
 *   it is the head.
 *
 * It keeps the papers' rule that one member is enough for a write. The simulator checks the lone member.
 */

import type { ChainLimits } from '../../../chain/limits.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { asEpoch, asIncarnation, asServerId, type ServerId } from '../../../protocol/ids.ts'
import type { BreakableRule } from '../../../workbench/sim/broken/rule.ts'
import { StringInterner } from '../../../workbench/sim/interner.ts'
import {
  identityWrapper,
  type MachineWrapper,
  ProcessStateCache,
  type ProcessStateCounts,
} from '../process-states.ts'
import { LinkQueueInterner } from '../queues.ts'
import {
  applyAndFindViolation,
  type ExplorableModel,
  GuaranteeViolationError,
  type StateViolation,
} from '../search.ts'
import { ACTION_KIND, actingComponent, describeChainAction, encodeAction } from './actions.ts'
import { ClientHistoryChecker } from './checker.ts'
import { CoordinatorModel } from './coordinator.ts'
import { type ChainModelTables, EnabledActions, type ServerStates } from './enabled-actions.ts'
import { type ChainScope, DEFAULT_CHAIN_SCOPE } from './scope.ts'
import { MODEL_CHAIN_ID, serverMachine } from './server.ts'
import {
  CLOCK_JUMP_BUDGET_SHIFT,
  CRASH_BUDGET_SHIFT,
  FLIP_BUDGET_SHIFT,
  PARTITION_BUDGET_SHIFT,
  RESTART_BUDGET_SHIFT,
  StateLayout,
  TIME_STEP_BUDGET_SHIFT,
  TIME_STEPS_MAX,
} from './state-layout.ts'
import { ChainActionExecutor } from './steps.ts'
import { SubsumptionPruner } from './subsumption.ts'
import { UpdatePropagationChecker } from './update-propagation.ts'

const HEAL_TIMES_MAX = 40
const HEAL_STEPS_MAX = 4000

export class ChainModel implements ExplorableModel {
  readonly width: number
  readonly #scope: ChainScope
  readonly #ids: readonly ServerId[]
  readonly #packets = new StringInterner<ChainMessage | null>()
  readonly #queues = new LinkQueueInterner()
  readonly #locals: ServerStates
  readonly #row: StateLayout
  readonly #possible: EnabledActions
  readonly #prefixes: UpdatePropagationChecker
  readonly #coordinator: CoordinatorModel
  readonly #checker = new ClientHistoryChecker()
  readonly #covering: SubsumptionPruner
  readonly #steps: ChainActionExecutor
  readonly #initial: Int32Array

  constructor(
    scope: Partial<ChainScope> = {},
    broken: BreakableRule | null = null,
    wrap: MachineWrapper = identityWrapper,
  ) {
    this.#scope = { ...DEFAULT_CHAIN_SCOPE, ...scope }
    const { members, joins, rotations, snapshots } = this.#scope
    this.#ids = Array.from({ length: members + joins }, (_, i) => asServerId(`n${i + 1}`))
    this.#packets.id('down', null)
    const limits: Partial<ChainLimits> = snapshots ? { retainedBytesMax: 1 } : {}
    const machine = serverMachine({
      ids: this.#ids,
      limits,
      restarts: this.#scope.restarts > 0,
      broken: broken?.replica ?? {},
      packets: this.#packets,
    })
    this.#locals = new ProcessStateCache(wrap(machine))
    this.#coordinator = new CoordinatorModel({
      replication: members + joins,
      broken: broken?.manager ?? {},
      head: rotations > 0 ? this.#ids[rotations] : undefined,
    })
    if (this.#scope.holds !== null && this.#count > 4) throw new RangeError('holds: at most four servers')
    this.#row = new StateLayout(this.#count)
    this.width = this.#row.width
    const parts: ChainModelTables = {
      scope: this.#scope,
      endsSessionsEarly: broken?.endsSessionsEarly === true,
      ids: this.#ids,
      row: this.#row,
      locals: this.#locals,
      queues: this.#queues,
      coordinator: this.#coordinator,
      checker: this.#checker,
    }
    this.#possible = new EnabledActions(parts)
    this.#prefixes = new UpdatePropagationChecker(parts)
    this.#covering = new SubsumptionPruner({
      row: this.#row,
      holds: this.#scope.holds ?? 0,
      things: (state) => this.#possible.progress(state).map(actingComponent),
      withoutEndedReads: (checked) => this.#checker.withoutEndedReads(checked),
    })
    this.#steps = new ChainActionExecutor(parts, this.#possible, this.#packets)
    this.#initial = this.#begin()
  }

  get sizes(): ProcessStateCounts {
    return this.#locals.sizes
  }

  get #count(): number {
    return this.#ids.length
  }

  /** Builds the initial state: every member has the first configuration, and all links are established. */
  #begin(): Int32Array {
    const { members, writes, crashes, partitions, restarts, hasty, flips } = this.#scope
    const config: ChainConfig = {
      chain: MODEL_CHAIN_ID,
      epoch: asEpoch(1),
      members: this.#ids
        .slice(0, members)
        .map((server) => ({ server, incarnation: asIncarnation(1), serving: true, leaving: false })),
      joining: null,
      slots: [[0, 16_383]],
    }
    const servers = this.#ids.map((server) => ({ server, incarnation: 1, holds: null }))
    const state = this.#steps.next
    for (let i = 0; i < this.#count; i++) state[i] = this.#locals.root(i)
    state[this.#row.treeAt] = this.#coordinator.intern({ config, servers, reports: [] })
    state[this.#row.checkAt] = this.#checker.begin(writes)
    state[this.#row.budgetAt] =
      (crashes << CRASH_BUDGET_SHIFT) |
      (partitions << PARTITION_BUDGET_SHIFT) |
      (restarts << RESTART_BUDGET_SHIFT) |
      (flips << FLIP_BUDGET_SHIFT) |
      (hasty << CLOCK_JUMP_BUDGET_SHIFT) |
      (TIME_STEPS_MAX << TIME_STEP_BUDGET_SHIFT)
    state[this.#row.holdsLeftAt] = this.#scope.holds ?? 0
    for (let i = 0; i < members; i++)
      this.#steps.perform(this.#steps.next.slice(), encodeAction(ACTION_KIND.TELL, i))
    for (let step = 0; step < HEAL_STEPS_MAX; step++) {
      const [action] = this.#possible
        .progress(this.#steps.next)
        .filter((one) => one >> 16 !== ACTION_KIND.PLAN)
      if (action === undefined) return this.#steps.next.slice()
      this.#steps.perform(this.#steps.next.slice(), action)
    }
    throw new GuaranteeViolationError('the chain never comes to rest at its beginning')
  }

  initial(): Int32Array {
    return this.#initial.slice()
  }

  actions(state: Int32Array): number[] {
    return this.#possible.enabled(state)
  }

  act(state: Int32Array, action: number, lines: string[] | null): void {
    this.#steps.perform(state, action, lines)
  }

  get after(): Int32Array {
    return this.#steps.next
  }

  titleOf(action: number): string {
    return describeChainAction(action, (server) => this.#ids[server] ?? 'nobody')
  }

  // Checks of a state.

  check(state: Int32Array): StateViolation | null {
    const message = this.#prefixes.check(state)
    if (message !== null) return { message, after: [] }
    return this.#possible.progress(state).length === 0 ? this.#heals(state) : null
  }

  isCovered(state: Int32Array, isVisited: (other: Int32Array) => boolean): boolean {
    return this.#covering.isCovered(state, isVisited)
  }

  /**
   * Checks liveness in a state in which no message or disk write is pending. If no further fault happens,
   * timeouts and retries alone must repair the chain.
   */
  #heals(state: Int32Array): StateViolation | null {
    let current = state.slice()
    let times = 0
    const after: number[] = []
    for (let step = 0; step < HEAL_STEPS_MAX; step++) {
      const [first] = this.#possible.progress(current)
      if (first === undefined) {
        const wrong = this.#possible.unfinished(current)
        if (wrong === null) return null
        if (++times > HEAL_TIMES_MAX) return { message: `does not heal: ${wrong}`, after }
      }
      after.push(first ?? encodeAction(ACTION_KIND.TIME))
      const broken = applyAndFindViolation(this, current, first ?? encodeAction(ACTION_KIND.TIME))
      if (broken !== null) return { message: broken, after }
      current = this.#steps.next.slice()
    }
    return { message: 'does not heal: it never comes to rest', after }
  }
}
