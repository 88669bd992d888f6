import type { HistoryEvent, HistoryOperation } from '../operations.ts'
import { HistoryError } from './history.ts'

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

  get count(): number {
    return this.#operations.length + this.#pending.size
  }

  /**
   * Records a call. `key` links it to its answer, and is either an operation id or a process id.
   * An operation id may occur only once. A process id may repeat.
   */
  invoke(line: number, key: string | number, invocation: Invocation): void {
    const isKeyUnique = this.#field === 'op'
    const where = { line, field: this.#field }
    const pending = this.#pending.get(key)
    if (pending !== undefined && isKeyUnique)
      throw new HistoryError(where, `${key} was invoked before, in line ${pending.line}`)
    if (pending !== undefined)
      throw new HistoryError(
        where,
        `${key} calls again, but the call of line ${pending.line} has no answer yet`,
      )
    if (isKeyUnique && this.#answerLines.has(key))
      throw new HistoryError(
        where,
        `${key} is used a second time; it was answered in line ${this.#answerLines.get(key)}`,
      )
    this.#pending.set(key, { invocation, line })
  }

  /** Finds the call that an answer belongs to. The caller checks that the answer fits it. */
  invocationOf(line: number, key: string | number): Invocation {
    const pending = this.#pending.get(key)
    if (pending !== undefined) return pending.invocation
    const answerLine = this.#answerLines.get(key)
    const what =
      answerLine === undefined ? 'no invoke' : `no open invoke; its answer was in line ${answerLine}`
    throw new HistoryError({ line, field: this.#field }, `an answer to ${key}, which has ${what}`)
  }

  answer(line: number, key: string | number, time: number, answer: OperationAnswer): void {
    const invocation = this.invocationOf(line, key)
    if (time < invocation.call)
      throw new HistoryError({ line, field: 'time' }, `${time} is before its invoke at ${invocation.call}`)
    this.#pending.delete(key)
    this.#answerLines.set(key, line)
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
