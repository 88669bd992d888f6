import { checkLinearizability } from '../../../sim/checker/check.ts'
import { keyValueModel } from '../../../sim/checker/models/key-value.ts'
import type { HistoryEvent, HistoryOperation } from '../../../sim/checker/operations.ts'
import type { HistoryPartVerdict } from '../../../sim/checker/verdict.ts'
import { eventsToOperations } from '../../../sim/client/history-recorder.ts'
import type { InvariantViolationView, SimulationCheckerVerdict } from './view.ts'

/**
 * The maximum number of states that the linearizability checker explores in one check of one key's history.
 */
const SEARCH_STATES_MAX = 100_000

/** Checks the clients' history as it grows. Keys whose history has not changed keep their verdict. */
export class IncrementalHistoryChecker {
  readonly #events: readonly HistoryEvent[]
  /**
   * The cached verdict of each key. `counts` holds the key's numbers of started and finished
   * operations at the time of the check. If they are unchanged, the cached verdict is still valid.
   */
  readonly #verdictsByKey = new Map<string, { readonly counts: string; readonly part: HistoryPartVerdict }>()
  #checkedEventCount = -1
  #verdict: SimulationCheckerVerdict = {
    conclusion: 'linearizable',
    operations: 0,
    reason: null,
    culprits: [],
    violations: [],
  }

  constructor(events: readonly HistoryEvent[]) {
    this.#events = events
  }

  /**
   * Returns whether the history is linearizable so far, together with the violated invariants. It returns the
   * same object as long as nothing has changed.
   *
   * @param startUs - the virtual time that the page displays as 0.
   */
  verdict(violations: readonly InvariantViolationView[], startUs: number): SimulationCheckerVerdict {
    if (this.#checkedEventCount !== this.#events.length) {
      this.#checkedEventCount = this.#events.length
      this.#verdict = { ...this.#check(eventsToOperations(this.#events), startUs), violations }
    } else if (this.#verdict.violations !== violations) this.#verdict = { ...this.#verdict, violations }
    return this.#verdict
  }

  #check(
    operations: readonly HistoryOperation[],
    startUs: number,
  ): Omit<SimulationCheckerVerdict, 'violations'> {
    const parts = keyValueModel
      .partition(operations)
      .map((part) => this.#checkKey(part.name, part.operations))
    const violated = parts.find(({ conclusion }) => conclusion === 'not-linearizable')
    const unknown = parts.find(({ conclusion }) => conclusion === 'unknown')
    const worst = violated ?? unknown
    return {
      conclusion: worst?.conclusion ?? 'linearizable',
      operations: operations.length,
      reason: worst === undefined || worst.reason === null ? null : inPageTime(worst.reason, startUs),
      culprits: violated === undefined ? [] : culpritsOf(violated),
    }
  }

  #checkKey(name: string, operations: readonly HistoryOperation[]): HistoryPartVerdict {
    const ended = operations.filter((operation) => operation.return !== Number.POSITIVE_INFINITY).length
    const counts = `${operations.length} ${ended}`
    const cached = this.#verdictsByKey.get(name)
    if (cached?.counts === counts) return cached.part
    const limits = { configurationsMax: SEARCH_STATES_MAX }
    const { parts } = checkLinearizability(operations, { model: 'key-value', limits })
    const part = parts.find(({ conclusion }) => conclusion !== 'linearizable') ?? parts[0]
    if (part === undefined) throw new Error(`key ${name}: nothing to check`)
    this.#verdictsByKey.set(name, { counts, part })
    return part
  }
}

/** Matches an operation in the checker's message: `(process p, 10 to 20)` or `(process p, from 10)`. */
const OPERATION_MENTION = /\(process ([^,()]+), (from )?([\d.]+)(?: to ([\d.]+))?\)/g

/**
 * Returns the ids of the operations that the reason names. If it names fewer than two, returns those of the
 * smallest history that is not linearizable.
 */
function culpritsOf({ reason, smallest }: HistoryPartVerdict): readonly number[] {
  const mentions = [...(reason ?? '').matchAll(OPERATION_MENTION)]
  const all = smallest ?? []
  const named = all.filter(({ process, call }) =>
    mentions.some(([, who, , from]) => who === process && Number(from) === call),
  )
  return (named.length >= 2 ? named : all).map(({ id }) => id)
}

/** Converts the times in the checker's message from microseconds since boot to the time of the page. */
const inPageTime = (reason: string, startUs: number): string =>
  reason.replace(
    OPERATION_MENTION,
    (_, who: string, fromWord: string | undefined, from: string, to: string | undefined) => {
      const ms = (us: string) => Math.round((Number(us) - startUs) / 1000)
      return `(${who}, ${fromWord ?? ''}${ms(from)}${to === undefined ? '' : ` to ${ms(to)}`} ms)`
    },
  )
