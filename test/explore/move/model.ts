/**
 * The model of a slot that moves between two small chains (docs/internals/shards.md). It allows every
 * order of deliveries, configuration changes, requests, retries and faults. The replicas, the planner and the
 * writing client are the real code. After each step, both keys are read at every server.
 *
 * It leaves out what the model of one chain covers (`../chain/model.ts`): slow disks, joins, and leases that
 * expire. As in that model, time stands still while any server can take a step without it.
 */
import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { WriteCommand } from '../../../protocol/commands.ts'
import { asRequestId } from '../../../protocol/ids.ts'
import { identityWrapper, type MachineWrapper, type ProcessStateCounts } from '../process-states.ts'
import { applyAndFindViolation, type ExplorableModel, type StateViolation } from '../search.ts'
import { defineAction, ModelChains, type MoveModelAction } from './chains.ts'
import { ModelClientRequests } from './requests.ts'
import { DEFAULT_MOVE_SCOPE, MODEL_CHAIN_IDS, MODEL_KEYS, type MoveScope } from './scope.ts'
import { StateVector } from './state-vector.ts'

const HEAL_STEPS_MAX = 1000

export class MoveModel implements ExplorableModel {
  readonly width: number
  readonly after: Int32Array
  readonly #scope: MoveScope
  readonly #chains: ModelChains
  readonly #requests: ModelClientRequests
  readonly #actions: readonly MoveModelAction[]
  readonly #progress: readonly MoveModelAction[]
  readonly #time: MoveModelAction
  readonly #initial: Int32Array

  constructor(scope: Partial<MoveScope> = {}, wrapClient: MachineWrapper = identityWrapper) {
    const cells = new StateVector()
    this.#scope = { ...DEFAULT_MOVE_SCOPE, ...scope }
    this.#chains = new ModelChains(this.#scope, cells)
    this.#requests = new ModelClientRequests(this.#scope, this.#chains, cells, wrapClient)
    const waitsForTime = () => this.#isQuiet && this.#chains.isWaiting
    this.#time = defineAction('choice', 'time passes', waitsForTime, () => this.#chains.passTime())
    this.#actions = [...this.#chains.actions(), ...this.#requests.actions(), this.#time]
    this.#progress = this.#actions.filter(({ kind }) => kind === 'progress')
    this.after = cells.row
    this.width = cells.row.length
    this.#begin()
    this.#initial = this.after.slice()
  }

  get sizes(): ProcessStateCounts {
    return this.#chains.locals.sizes
  }

  get #isQuiet(): boolean {
    return !this.#progress.some(({ isPossible }) => isPossible())
  }

  /** Links the chains, opens a session for each write, increments both keys to 1, and syncs all disks. */
  #begin(): void {
    const chains = this.#chains
    const runUntilQuiet = () => {
      while (!this.#isQuiet) this.#progress.find(({ isPossible }) => isPossible())?.perform()
    }
    runUntilQuiet()
    for (const head of MODEL_CHAIN_IDS.flatMap((chain) => chains.headOf(chain) ?? [])) {
      const commands: WriteCommand[] = Array(this.#scope.writes).fill({ type: 'open-session' })
      if (head.chain === chains.owner) {
        // Append 8 entries that write nothing, so that the keys get versions above the other chain's last
        // seq. This tests that a key's version does not decrease when the key moves there.
        commands.push(...Array(8).fill({ type: 'settle' }))
        for (const key of MODEL_KEYS) commands.push({ type: 'increment', key, by: 1 })
      }
      const write = {
        type: 'write',
        request: asRequestId(0),
        owner: NON_USER_SESSION_OWNER,
        identity: null,
      } as const
      for (const command of commands) chains.give(head, chains.step({ ...write, command }))
    }
    runUntilQuiet()
    for (const server of chains.servers) {
      do chains.give(server, chains.event({ type: 'sync' }))
      while (chains.stateOf(server).canSync)
      chains.give(server, chains.event({ type: 'flush-store' }))
    }
    chains.witness = this.#requests
    this.#requests.observe()
  }

  initial(): Int32Array {
    return this.#initial.slice()
  }

  actions(state: Int32Array): number[] {
    this.after.set(state)
    const possible: number[] = []
    this.#actions.forEach(({ isPossible }, index) => {
      if (isPossible()) possible.push(index)
    })
    return possible
  }

  act(state: Int32Array, index: number, lines: string[] | null): void {
    this.after.set(state)
    this.#chains.lines = lines
    this.#actions[index]?.perform()
    this.#requests.observe()
  }

  titleOf(index: number): string {
    return this.#actions[index]?.title ?? 'nothing'
  }

  /**
   * Checks liveness: once the servers are idle, time and retries alone must finish the moves and serve every
   * client.
   */
  check(state: Int32Array): StateViolation | null {
    this.after.set(state)
    if (!this.#isQuiet) return null
    const after: number[] = []
    const first = (kind: MoveModelAction['kind']) =>
      this.#actions.find((one) => one.kind === kind && one.isPossible())
    for (;;) {
      const unfinished =
        this.#chains.movesDone < this.#scope.moves ? 'a move does not end' : this.#requests.unserved
      if (unfinished === null) return null
      if (after.length === HEAL_STEPS_MAX) return { message: `does not heal: ${unfinished}`, after }
      const next = first('progress') ?? (this.#chains.isWaiting ? null : first('client')) ?? this.#time
      const index = this.#actions.indexOf(next)
      after.push(index)
      const message = applyAndFindViolation(this, this.after, index)
      if (message !== null) return { message, after }
    }
  }
}
