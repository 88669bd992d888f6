import type { HistoryOperation } from '../../../../workbench/sim/checker/operations.ts'

type Draft<Input, Output> = Omit<HistoryOperation<Input, Output>, 'id'>

/** Builds an operation of a client. Without an output, it is unanswered, and `returnTime` is ignored. */
export function op<Input, Output>(
  client: string,
  callTime: number,
  returnTime: number,
  input: Input,
  output: Output | null = null,
): Draft<Input, Output> {
  const end = output === null ? Number.POSITIVE_INFINITY : returnTime
  return { process: client, call: callTime, return: end, input, output }
}

export function historyOf(drafts: readonly Draft<unknown, unknown>[]): readonly HistoryOperation[] {
  return drafts.map((draft, id) => ({ id, ...draft }))
}
