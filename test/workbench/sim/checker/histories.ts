import type { HistoryOperation } from '../../../../workbench/sim/checker/operations.ts'

type Draft<Input, Output> = Omit<HistoryOperation<Input, Output>, 'id'>

/** Builds an operation: `op('a', 1, 4, input, output)`. Without an output, the operation is unanswered. */
export function op<Input, Output>(
  who: string,
  call: number,
  end: number,
  input: Input,
  output: Output | null = null,
): Draft<Input, Output> {
  return { process: who, call, return: output === null ? Number.POSITIVE_INFINITY : end, input, output }
}

export function historyOf(drafts: readonly Draft<unknown, unknown>[]): readonly HistoryOperation[] {
  return drafts.map((draft, id) => ({ id, ...draft }))
}
