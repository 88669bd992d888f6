/** Computes the possible next actions of a small chain: its own steps, client requests and faults. */
import type { ServerId } from '../../../protocol/ids.ts'
import type { ProcessStateCache } from '../process-states.ts'
import type { LinkQueueInterner } from '../queues.ts'
import { ACTION_KIND, actingComponent, encodeAction } from './actions.ts'
import type { ClientHistoryChecker } from './checker.ts'
import type { CoordinatorModel } from './coordinator.ts'
import type { ChainScope } from './scope.ts'
import {
  configIncludesServer,
  type ExploredServer,
  type ServerEffects,
  type ServerEvent,
  type ServerSummary,
} from './server.ts'
import {
  CLOCK_JUMP_BUDGET_SHIFT,
  CRASH_BUDGET_SHIFT,
  FLIP_BUDGET_SHIFT,
  PARTITION_BUDGET_SHIFT,
  RESTART_BUDGET_SHIFT,
  remainingBudget,
  type StateLayout,
  stateValueAt,
  TIME_STEP_BUDGET_SHIFT,
} from './state-layout.ts'
import { describeUnfinishedWork } from './unfinished-work.ts'

export type ServerStates = ProcessStateCache<ExploredServer, ServerEvent, ServerEffects, ServerSummary>

/**
 * Lookup tables. The search stores a state as an array of numbers, and these tables map the numbers back to
 * servers' states, message queues and so on.
 */
export interface ChainModelTables {
  readonly scope: ChainScope
  /** If true, the coordinator expires a session while its lease is still valid, instead of after it. */
  readonly endsSessionsEarly: boolean
  readonly ids: readonly ServerId[]
  readonly row: StateLayout
  readonly locals: ServerStates
  readonly queues: LinkQueueInterner
  readonly coordinator: CoordinatorModel
  readonly checker: ClientHistoryChecker
}

interface ServerIncarnations {
  readonly incarnations: readonly number[]
  readonly named: readonly boolean[]
}

/** Lists the actions that a state allows. It changes nothing. */
export class EnabledActions {
  readonly #parts: ChainModelTables
  readonly #row: StateLayout
  readonly #serversByTree: (ServerIncarnations | undefined)[] = []

  constructor(parts: ChainModelTables) {
    this.#parts = parts
    this.#row = parts.row
  }

  #server(state: Int32Array, server: number): ServerSummary {
    return this.#parts.locals.summary(stateValueAt(state, server))
  }

  /**
   * Lists the actions that may happen next: client requests, faults, and steps of components such as links
   * and disks. A component that the search is delaying takes no step.
   */
  enabled(state: Int32Array): number[] {
    const progress = this.progress(state)
    const quiet = progress.length === 0
    const actions = this.#parts.scope.holds === null ? progress : this.#inOrder(state, progress)
    const { writes, reads } = this.#parts.checker.record(stateValueAt(state, this.#row.checkAt))
    const budget = stateValueAt(state, this.#row.budgetAt)
    for (let i = 0; i < this.#row.servers; i++) {
      const server = this.#server(state, i)
      if (!server.up) {
        if (remainingBudget(budget, RESTART_BUDGET_SHIFT) > 0)
          for (let choice = 0; choice < server.crashChoices; choice++)
            actions.push(encodeAction(ACTION_KIND.START, i, choice))
        continue
      }
      if (server.takesWrites && writes.includes('unsent')) actions.push(encodeAction(ACTION_KIND.WRITE, i))
      if (server.takesReads && reads.length < this.#parts.scope.reads)
        actions.push(encodeAction(ACTION_KIND.READ, i))
      if (remainingBudget(budget, CRASH_BUDGET_SHIFT) > 0) actions.push(encodeAction(ACTION_KIND.CRASH, i))
      if (remainingBudget(budget, FLIP_BUDGET_SHIFT) > 0 && server.value === 'sound')
        actions.push(encodeAction(ACTION_KIND.DAMAGE, i))
      if (remainingBudget(budget, CLOCK_JUMP_BUDGET_SHIFT) > 0 && server.config !== null)
        actions.push(encodeAction(ACTION_KIND.HASTY, i))
      if (
        remainingBudget(budget, PARTITION_BUDGET_SHIFT) > 0 &&
        !this.#row.isExpired(state, i) &&
        server.config !== null
      )
        actions.push(
          encodeAction(this.#parts.endsSessionsEarly ? ACTION_KIND.EXPIRE : ACTION_KIND.PARTITION, i),
        )
      if (remainingBudget(budget, RESTART_BUDGET_SHIFT) > 0 && !this.#isRegistered(state, i))
        actions.push(encodeAction(ACTION_KIND.RENEW, i))
    }
    if (quiet && remainingBudget(budget, TIME_STEP_BUDGET_SHIFT) > 0 && this.unfinished(state) !== null)
      actions.push(encodeAction(ACTION_KIND.TIME))
    return actions
  }

  /**
   * Lists the choices when components (links, disks and so on) run in a fixed order. The search may run the
   * first component that is not held (delayed), may hold it, or may release a held one.
   */
  #inOrder(state: Int32Array, progress: readonly number[]): number[] {
    const held = stateValueAt(state, this.#row.heldAt)
    const actions: number[] = []
    const first = progress.find((action) => ((held >> actingComponent(action)) & 1) === 0)
    if (first !== undefined) {
      const bit = actingComponent(first)
      for (const action of progress) if (actingComponent(action) === bit) actions.push(action)
      if (stateValueAt(state, this.#row.holdsLeftAt) > 0) actions.push(encodeAction(ACTION_KIND.HOLD, bit))
    }
    for (let bit = 0; held >> bit !== 0; bit++)
      if (((held >> bit) & 1) === 1) actions.push(encodeAction(ACTION_KIND.RELEASE, bit))
    return actions
  }

  /**
   * Lists the actions that must eventually happen, such as the delivery of a message or a disk sync. Requests
   * and faults are not among them.
   */
  progress(state: Int32Array): number[] {
    const actions: number[] = []
    const { config } = this.#parts.coordinator.tree(stateValueAt(state, this.#row.treeAt))
    for (let i = 0; i < this.#row.servers; i++) {
      const server = this.#server(state, i)
      if (this.#isRegistered(state, i) && this.mayExpire(state, i))
        actions.push(encodeAction(ACTION_KIND.EXPIRE, i))
      if (!server.up) continue
      for (let from = 0; from < this.#row.servers; from++) {
        const queue = stateValueAt(state, this.#row.link(from, i))
        if (queue === 0) continue
        actions.push(encodeAction(ACTION_KIND.DELIVER, from, i))
        if (this.#parts.queues.zeroAt(queue) > 0) actions.push(encodeAction(ACTION_KIND.LOSE, from, i))
      }
      if (server.canSync) actions.push(encodeAction(ACTION_KIND.SYNC, i))
      if (server.flushes) actions.push(encodeAction(ACTION_KIND.FLUSH, i))
      if (server.epoch < config.epoch && this.#isConcerned(state, i) && this.#isRegistered(state, i))
        actions.push(encodeAction(ACTION_KIND.TELL, i))
    }
    if (this.#parts.coordinator.planned(stateValueAt(state, this.#row.treeAt)) !== null)
      actions.push(encodeAction(ACTION_KIND.PLAN))
    return actions
  }

  #isRegistered(state: Int32Array, server: number): boolean {
    return (
      this.#serversOf(stateValueAt(state, this.#row.treeAt)).incarnations[server] ===
      this.#server(state, server).incarnation
    )
  }

  /**
   * Reads from the coordinator's state which incarnation of each server is registered, and whether the
   * configuration names it.
   */
  #serversOf(tree: number): ServerIncarnations {
    const known = this.#serversByTree[tree]
    if (known !== undefined) return known
    const { config, servers } = this.#parts.coordinator.tree(tree)
    const incarnations = this.#parts.ids.map(
      (id) => servers.find(({ server }) => server === id)?.incarnation ?? -1,
    )
    const found = { incarnations, named: this.#parts.ids.map((id) => configIncludesServer(config, id)) }
    this.#serversByTree[tree] = found
    return found
  }

  /** In this model a session expires only after the lease has. That stands for the manager's wait. */
  mayExpire(state: Int32Array, server: number): boolean {
    return !this.#server(state, server).up || this.#row.isExpired(state, server)
  }

  /**
   * Whether the server is a member of the chain, either in the newest configuration or in the last one that
   * it has received.
   */
  #isConcerned(state: Int32Array, server: number): boolean {
    return (
      this.#server(state, server).named ||
      this.#serversOf(stateValueAt(state, this.#row.treeAt)).named[server] === true
    )
  }

  /** Returns why the chain is not fully repaired or a client is still waiting, or null if all is done. */
  unfinished(state: Int32Array): string | null {
    const tree = this.#parts.coordinator.tree(stateValueAt(state, this.#row.treeAt))
    const record = this.#parts.checker.record(stateValueAt(state, this.#row.checkAt))
    return describeUnfinishedWork(
      tree,
      record,
      new Map(this.#parts.ids.map((id, i) => [id, this.#server(state, i)])),
    )
  }
}
