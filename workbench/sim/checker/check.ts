import { type IndexedHistory, indexHistory } from './event-list.ts'
import { explainLinearizabilityViolation } from './explain/reason.ts'
import { shrinkHistory } from './explain/shrink.ts'
import { type LinearizabilityCheckLimits, SearchBudget } from './limits.ts'
import type { ModelStateMachine } from './machine.ts'
import { keyValueModel, registerModel } from './models/key-value.ts'
import type { HistoryPart, SequentialModel } from './models/model.ts'
import type { CheckerModelName, HistoryOperation } from './operations.ts'
import { LinearizationSearch, type LinearizationSearchResult, searchLinearization } from './search.ts'
import {
  type HistoryPartVerdict,
  type LinearizabilityVerdict,
  SKIPPED_PART_REASON,
  WHOLE_HISTORY_NAME,
  worstConclusion,
} from './verdict.ts'
import { checkZnodeHistory } from './znodes/check-znodes.ts'

interface CheckOptions {
  readonly model: CheckerModelName
  /** Checks independent keys separately, which is faster and gives the same result. Default: true. */
  readonly partition?: boolean
  /** Value of a register, or of each key, before the first operation. Default: null, which means absent. */
  readonly initial?: string | null
  readonly limits?: LinearizabilityCheckLimits
}

const MODELS: Readonly<Record<Exclude<CheckerModelName, 'znodes'>, SequentialModel>> = {
  register: registerModel,
  'key-value': keyValueModel,
  transactions: keyValueModel,
}

/**
 * Checks a history: is there an order of its operations that agrees with real time and with the model?
 *
 * Open operations (`return` is Infinity) may take effect at any time after their call, or never. Operations
 * that are known to have failed must not be in the history.
 *
 * @returns `unknown` where a limit ended the search too early.
 *
 * @example
 * const { conclusion } = checkLinearizability(operations, { model: 'key-value' })
 */
export function checkLinearizability(
  operations: readonly HistoryOperation[],
  options: CheckOptions,
): LinearizabilityVerdict {
  const { model: name, partition = true, initial = null, limits = {} } = options
  const budget = new SearchBudget(limits)
  const verdicts =
    name === 'znodes'
      ? checkZnodeHistory(operations, partition, budget)
      : checkParts(MODELS[name], operations, { partition, initial, budget })
  return {
    conclusion: worstConclusion(verdicts),
    model: name,
    operations: operations.length,
    parts: verdicts,
  }
}

function checkParts(
  model: SequentialModel,
  operations: readonly HistoryOperation[],
  settings: { readonly partition: boolean; readonly initial: string | null; readonly budget: SearchBudget },
): readonly HistoryPartVerdict[] {
  const parts = settings.partition ? model.partition(operations) : [{ name: WHOLE_HISTORY_NAME, operations }]
  const searches = parts.map((part) => new PartSearch(model, part, settings.initial, settings.budget))
  const smallestFirst = [...searches].sort((a, b) => a.part.operations.length - b.part.operations.length)
  searchRoundRobin(smallestFirst)
  return searches.map((search) => search.verdict())
}

/**
 * Searches the independent parts of a history round-robin, for a limited number of search configurations each
 * (limits.ts defines them). Stops as soon as one part is found not to be linearizable.
 */
function searchRoundRobin(searches: readonly PartSearch[]): void {
  for (let quota = FIRST_ROUND_CONFIGURATIONS; searches.some(({ result }) => result === null); quota *= 2)
    for (const search of searches) if (search.advance(quota)?.conclusion === 'not-linearizable') return
}

/** Number of configurations that each search may visit in the first round. It doubles with each round. */
const FIRST_ROUND_CONFIGURATIONS = 4096

/**
 * The search for a valid order of one independent part of the history, such as one key. It takes turns with
 * the searches for the other parts.
 */
class PartSearch {
  readonly part: HistoryPart
  /** The result, or null while the search is unfinished. */
  result: LinearizationSearchResult | null = null
  readonly #model: SequentialModel
  readonly #initial: string | null
  readonly #budget: SearchBudget
  readonly #indexedHistory: IndexedHistory
  readonly #machine: ModelStateMachine
  readonly #search: LinearizationSearch

  constructor(model: SequentialModel, part: HistoryPart, initial: string | null, budget: SearchBudget) {
    this.part = part
    this.#model = model
    this.#initial = initial
    this.#budget = budget
    this.#indexedHistory = indexHistory(part.operations)
    this.#machine = model.machine(this.#indexedHistory.operations, initial)
    this.#search = new LinearizationSearch(this.#indexedHistory, this.#machine, budget, part.name)
  }

  advance(configurationsMax: number): LinearizationSearchResult | null {
    this.result ??= this.#search.advance(configurationsMax)
    return this.result
  }

  verdict(): HistoryPartVerdict {
    const { part } = this
    const result = this.result ?? this.#search.giveUp(SKIPPED_PART_REASON)
    const isViolation = result.conclusion === 'not-linearizable'
    const explanation = isViolation ? explain(this.#model, part, this.#initial, this.#budget) : null
    return {
      name: part.name,
      conclusion: result.conclusion,
      reason: result.limit ?? explanation?.reason ?? null,
      operations: part.operations,
      longestPrefix: result.path.map((index) => this.#indexedHistory.operations[index]?.id ?? -1),
      stateAfter: this.#machine.describe(result.stateAfter),
      smallest: explanation?.smallest ?? null,
      configurationsVisited: result.configurations,
    }
  }
}

/**
 * An attempt to shrink a failing history is discarded after this many configurations. A long history gets a
 * higher limit, in proportion to its length.
 */
const ATTEMPT_CONFIGURATIONS_MAX = 20_000
const ATTEMPT_CONFIGURATIONS_PER_OPERATION = 4
const ATTEMPT_CACHE_BYTES_MAX = 64 * 1024 ** 2
/** Greatest total number of configurations for all attempts to shrink a failing history. */
const SHRINK_CONFIGURATIONS_MAX = 2_000_000

/** Shrinks a part that is not linearizable, and describes its violation in words. */
function explain(
  model: SequentialModel,
  part: HistoryPart,
  initial: string | null,
  budget: SearchBudget,
): { reason: string; smallest: readonly HistoryOperation[] } {
  let configurationsSpent = 0
  const fails = (operations: readonly HistoryOperation[]): boolean => {
    if (configurationsSpent > SHRINK_CONFIGURATIONS_MAX || budget.isTimeUp) return false
    const indexedHistory = indexHistory(operations)
    const configurationsMax = Math.max(
      ATTEMPT_CONFIGURATIONS_MAX,
      ATTEMPT_CONFIGURATIONS_PER_OPERATION * operations.length,
    )
    const limits = { configurationsMax, cacheBytesMax: ATTEMPT_CACHE_BYTES_MAX }
    const result = searchLinearization(
      indexedHistory,
      model.machine(indexedHistory.operations, initial),
      new SearchBudget(limits),
      part.name,
    )
    configurationsSpent += result.configurations
    return result.conclusion === 'not-linearizable'
  }
  // With `partition: false`, this part of the history may hold several independent keys. One failing key is
  // enough to explain the failure, so find one.
  const failingPart = model.partition(part.operations).find(({ operations }) => fails(operations))
  const smallest = shrinkHistory(failingPart?.operations ?? part.operations, fails)
  return { reason: explainLinearizabilityViolation(part.operations, smallest, initial), smallest }
}
