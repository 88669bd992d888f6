/** The history of one register as bars on a time axis, and the checker's verdict on it. */
import { checkLinearizability } from '../../../sim/checker/check.ts'
import type { HistoryOperation } from '../../../sim/checker/operations.ts'

export interface OperationTimeBar {
  readonly client: string
  readonly kind: 'read' | 'write'
  /** The value that is written, or that the read returns. */
  readonly value: string
  /** The call and the return of the operation, on an axis without a unit from 0 to `TIME_AXIS_END`. */
  readonly from: number
  readonly to: number
}

/** The part of a bar that is dragged. */
export type BarDragHandle = 'from' | 'whole' | 'to'

export const TIME_AXIS_END = 24
export const TIME_AXIS_STEP = 0.5
const BAR_LENGTH_MIN = 3
export const BARS_MAX = 9
/** The values that the visitor can give to an operation. */
export const BAR_VALUES = ['A', 'B', 'C', 'D']

/** Writes a history for an address: `writer:write:A:0:6,R1:read:A:2:8`. */
export const formatBars = (bars: readonly OperationTimeBar[]): string =>
  bars.map(({ client, kind, value, from, to }) => [client, kind, value, from, to].join(':')).join(',')

/** @throws {RangeError} the text is not from `formatBars`. The message is written for the visitor. */
export function parseBars(text: string): OperationTimeBar[] {
  const rows = text.split(',')
  if (rows.length > BARS_MAX) throw new RangeError(`a history has at most ${BARS_MAX} operations`)
  return rows.map((row, i) => {
    const [, client, kind, value = '', ...times] =
      /^([\w ]{1,12}):(read|write):(\w):([\d.]+):([\d.]+)$/.exec(row) ?? []
    const [from = Number.NaN, to = Number.NaN] = times.map(Number)
    if (client === undefined || !BAR_VALUES.includes(value) || !(from < to && to <= TIME_AXIS_END))
      throw new RangeError(`operation ${i + 1} must look like R1:read:A:2:8, and end by ${TIME_AXIS_END}`)
    return { client, kind: kind === 'read' ? 'read' : 'write', value, from, to }
  })
}

/** Moves a bar or one of its ends, within the limits of the time axis and the minimum length of a bar. */
export function dragOperationBar(bar: OperationTimeBar, handle: BarDragHandle, by: number): OperationTimeBar {
  const slack = bar.to - bar.from - BAR_LENGTH_MIN
  const shiftMin = handle === 'to' ? -slack : -bar.from
  const shiftMax = handle === 'from' ? slack : TIME_AXIS_END - bar.to
  const shift = Math.max(shiftMin, Math.min(shiftMax, Math.round(by / TIME_AXIS_STEP) * TIME_AXIS_STEP))
  return {
    ...bar,
    from: bar.from + (handle === 'to' ? 0 : shift),
    to: bar.to + (handle === 'from' ? 0 : shift),
  }
}

export const formatOperationBarLabel = ({ kind, value }: OperationTimeBar): string =>
  `${kind === 'read' ? 'R' : 'W'}(${value})`

export const barsToCheckerOperations = (bars: readonly OperationTimeBar[]): HistoryOperation[] =>
  bars.map(({ client, kind, value, from, to }, id) => ({
    id,
    process: client,
    input: kind === 'write' ? { f: 'write', value } : { f: 'read' },
    output: kind === 'write' ? {} : { value },
    call: from,
    return: to,
  }))

export interface OperationBarsVerdict {
  readonly isLinearizable: boolean
  /** The reason for the verdict, written for the reader. */
  readonly why: string
  /** Indexes of the bars that contradict each other. */
  readonly culprits: readonly number[]
  /** A valid order of the operations, with a linearization point inside each bar. */
  readonly points: readonly { readonly index: number; readonly at: number }[]
}

export function checkBarsLinearizable(bars: readonly OperationTimeBar[]): OperationBarsVerdict {
  // The checker gives a verdict for each part of a history. One register makes one part.
  const [part] = checkLinearizability(barsToCheckerOperations(bars), { model: 'register' }).parts
  if (part !== undefined && part.conclusion !== 'linearizable') {
    const why = (part.reason ?? '').replaceAll('(process ', '(').replaceAll('"', '')
    return { isLinearizable: false, why, culprits: (part.smallest ?? []).map(({ id }) => id), points: [] }
  }
  // In a linearizable history, the longest prefix that has a valid order holds all operations.
  const order = part?.longestPrefix ?? []
  const ordered = order.flatMap((index) => bars[index] ?? [])
  // A point cannot come before the start of an earlier bar, or after the end of a later one. Within these
  // limits, each point lies a little further on than the previous one, so that no two coincide.
  const points = order.map((index, position) => {
    const earliest = Math.max(...ordered.slice(0, position + 1).map(({ from }) => from))
    const latest = Math.min(...ordered.slice(position).map(({ to }) => to))
    return { index, at: earliest + ((latest - earliest) * (position + 1)) / (order.length + 1) }
  })
  const why = `a single copy gives these answers in the order ${ordered.map(formatOperationBarLabel).join(', ')}`
  return { isLinearizable: true, why, culprits: [], points }
}
