import { StringInterner } from '../../interner.ts'
import { NO_OPERATION } from '../event-list.ts'
import { ILLEGAL_MODEL_TRANSITION, type ModelStateMachine, ModelTransitionCache } from '../machine.ts'
import type { HistoryOperation, ZnodeInput, ZnodeOutput } from '../operations.ts'
import {
  applyToZnodeModel,
  INITIAL_MODEL_ZNODE_TREE,
  type ModelZnodeOutcome,
  type ModelZnodeTree,
  modelOutcomeMatchesAnswer,
} from './tree.ts'

export type ZnodeOperation = HistoryOperation<ZnodeInput, ZnodeOutput>

/**
 * A state of the model: the id of a znode tree, and the zxid that the model has reached. Any further write
 * must have a greater zxid.
 */
interface State {
  readonly treeId: number
  readonly zxid: number
}

/**
 * Models the tree at each zxid. A write with a known zxid produces the tree of that zxid, and all answers
 * with that zxid must agree with it. A write with an unknown outcome can have happened only if an unused zxid
 * is left for it.
 */
export class ZnodeTreeStateMachine implements ModelStateMachine {
  readonly start: number
  readonly step: (state: number, operation: number) => number
  readonly #operations: readonly ZnodeOperation[]
  readonly #trees = new StringInterner<ModelZnodeTree>()
  readonly #states = new StringInterner<State>()

  constructor(operations: readonly ZnodeOperation[]) {
    this.#operations = operations
    this.start = this.#stateId({ treeId: this.#treeId(INITIAL_MODEL_ZNODE_TREE), zxid: 0 })
    const cache = new ModelTransitionCache(operations.length, (state, operation) =>
      this.#step(state, operation),
    )
    this.step = (state, operation) => cache.step(state, operation)
  }

  get bytes(): number {
    return this.#trees.bytes + this.#states.bytes
  }

  isRead(index: number): boolean {
    const operation = this.#operations[index]
    if (operation === undefined || operation.output === null) return false
    const { f } = operation.input
    return f === 'read' || f === 'children' || f === 'sync' || operation.output.error !== null
  }

  /**
   * Always true, so that the search may try a write with an unknown outcome at any position in the order.
   * Trying it only just before an operation that observes it would not be enough: the write needs an unused
   * zxid, and there may be none at that position.
   */
  mayObserve(): boolean {
    return true
  }

  prerequisiteOf(): number {
    return NO_OPERATION
  }

  describe(state: number): string {
    const { treeId, zxid } = this.#states.value(state)
    const znodes = [...this.#trees.value(treeId)].filter(
      ([path]) => path !== '/' && !path.startsWith('/zookeeper'),
    )
    const descriptions = znodes.map(
      ([path, { data, dataVersion }]) => `${path} = ${JSON.stringify(data)} (version ${dataVersion})`,
    )
    return `at zxid ${zxid}: ${descriptions.length === 0 ? 'an empty tree' : descriptions.sort().join(', ')}`
  }

  /** Returns what the operation would do to the tree in this state, and what it would answer. */
  outcome(state: number, operation: ZnodeOperation): ModelZnodeOutcome {
    return applyToZnodeModel(this.#trees.value(this.#states.value(state).treeId), operation.input)
  }

  #step(id: number, index: number): number {
    const operation = this.#operations[index]
    if (operation === undefined) return ILLEGAL_MODEL_TRANSITION
    const { input, output } = operation
    const state = this.#states.value(id)
    const tree = this.#trees.value(state.treeId)
    const outcome = applyToZnodeModel(tree, input)
    if (output === null) {
      // A write with an unknown outcome matters only if it changes the tree. It takes the next zxid.
      if (outcome.tree === tree) return ILLEGAL_MODEL_TRANSITION
      return this.#stateId({ treeId: this.#treeId(outcome.tree), zxid: state.zxid + 1 })
    }
    if (!modelOutcomeMatchesAnswer(outcome, output)) return ILLEGAL_MODEL_TRANSITION
    const isWrite = output.error === null && outcome.tree !== tree
    if (isWrite ? output.zxid <= state.zxid : output.zxid < state.zxid) return ILLEGAL_MODEL_TRANSITION
    if (!isWrite && output.zxid === state.zxid) return id
    return this.#stateId({ treeId: isWrite ? this.#treeId(outcome.tree) : state.treeId, zxid: output.zxid })
  }

  #stateId(state: State): number {
    return this.#states.id(`${state.treeId} ${state.zxid}`, state)
  }

  #treeId(tree: ModelZnodeTree): number {
    const znodes = [...tree].map(([path, znode]) => [path, znode.data, znode.dataVersion, znode.createCount])
    znodes.sort((a, b) => (String(a[0]) < String(b[0]) ? -1 : 1))
    return this.#trees.id(JSON.stringify(znodes), tree)
  }
}
