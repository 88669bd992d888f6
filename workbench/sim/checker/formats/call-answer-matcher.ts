import type { HistoryEvent, HistoryOperation } from '../operations.ts'
import { HistoryError } from './history.ts'

/** What a history file records about a call, in an event of the type `invoke`. */
type Invocation = Pick<HistoryOperation, 'id' | 'process' | 'input' | 'call'>

export type OperationAnswer =
  | { readonly type: 'ok'; readonly output: unknown }
  | { readonly type: Extract<HistoryEvent['type'], 'fail' | 'info'> }

/**
 * Pairs each call in a history file with its answer. A call without an answer, or with the answer `info`, has
 * an unknown outcome. A call with the answer `fail` did not happen and is left out.
 */
export class CallAnswerMatcher {
  readonly #pending = new Map<string | number, { invocation: Invocation; line: number }>()
  readonly #answerLines = new Map<string | number, number>()
  readonly #operations: HistoryOperation[] = []
  readonly #field: 'op' | 'process'

  /** @param field - the field that links a call to its answer. */
  constructor(field: 'op' | 'process') {
    this.#field = field
  }

  /**
   * Records a call. `linkId` links it to its answer, and is either an operation id or a process id.
   * An operation id may occur only once. A process id may repeat.
   */
  invoke(line: number, linkId: string | number, invocation: Invocation): void {
    const isLinkIdUnique = this.#field === 'op'
    const where = { line, field: this.#field }
    const pending = this.#pending.get(linkId)
    if (pending !== undefined && isLinkIdUnique)
      throw new HistoryError(where, `${linkId} was invoked before, in line ${pending.line}`)
    if (pending !== undefined)
      throw new HistoryError(
        where,
        `${linkId} calls again, but the call of line ${pending.line} has no answer yet`,
      )
    if (isLinkIdUnique && this.#answerLines.has(linkId))
      throw new HistoryError(
        where,
        `${linkId} is used a second time; it was answered in line ${this.#answerLines.get(linkId)}`,
      )
    this.#pending.set(linkId, { invocation, line })
  }

  /** Finds the call that an answer belongs to. The caller checks that the answer fits it. */
  invocationOf(line: number, linkId: string | number): Invocation {
    const pending = this.#pending.get(linkId)
    if (pending !== undefined) return pending.invocation
    const answerLine = this.#answerLines.get(linkId)
    const what =
      answerLine === undefined ? 'no invoke' : `no open invoke; its answer was in line ${answerLine}`
    throw new HistoryError({ line, field: this.#field }, `an answer to ${linkId}, which has ${what}`)
  }

  answer(line: number, linkId: string | number, time: number, answer: OperationAnswer): void {
    const invocation = this.invocationOf(line, linkId)
    if (time < invocation.call)
      throw new HistoryError({ line, field: 'time' }, `${time} is before its invoke at ${invocation.call}`)
    this.#pending.delete(linkId)
    this.#answerLines.set(linkId, line)
    if (answer.type === 'ok') this.#operations.push({ ...invocation, output: answer.output, return: time })
    if (answer.type === 'info') this.#operations.push(openOperation(invocation))
  }

  /** Returns the operations in the order of their calls. */
  operations(): readonly HistoryOperation[] {
    const open = [...this.#pending.values()].map(({ invocation }) => openOperation(invocation))
    return [...this.#operations, ...open].sort((a, b) => a.call - b.call || a.id - b.id)
  }
}

const openOperation = (invocation: Invocation): HistoryOperation => ({
  ...invocation,
  output: null,
  return: Number.POSITIVE_INFINITY,
})
