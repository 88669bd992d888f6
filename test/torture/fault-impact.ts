/** Computes the cost of faults from the recorded operations. */
import type { HistoryEvent } from '../../workbench/sim/checker/operations.ts'

/** A fault that was injected. Its times are on the history recorder's clock. */
export interface InjectedFault {
  readonly kind: string
  readonly what: string
  readonly fromUs: number
  /** The time at which the fault ended. The cluster may need longer to recover. */
  readonly toUs: number
}

/** Whether an operation, or the event of its call, only reads. */
export const isRead = ({ input }: { readonly input: { readonly f: string } }): boolean =>
  input.f === 'get' || input.f === 'multi-get'

export interface OutcomeCounts {
  readonly ok: number
  readonly failed: number
  readonly indefinite: number
}

export interface FaultImpactStats extends OutcomeCounts {
  /** A kind of fault, or `all`. */
  readonly kind: string
  readonly count: number
  /**
   * The longest time during a fault of this kind in which no read was answered. The next field is the same
   * for writes.
   */
  readonly readStallMs: number
  readonly writeStallMs: number
}

interface Ends {
  readonly ok: number[]
  readonly failed: number[]
  readonly indefinite: number[]
  readonly readsOk: number[]
  readonly writesOk: number[]
}

/**
 * Computes one row for each kind of fault that happened, and one for the total. An operation is counted at
 * the time when it ends.
 */
export function computeFaultImpact(
  events: readonly HistoryEvent[],
  inflicted: readonly InjectedFault[],
  whole: { readonly fromUs: number; readonly toUs: number },
): FaultImpactStats[] {
  const ends = endsOf(events)
  const kinds = [...new Set(inflicted.map(({ kind }) => kind))].sort()
  const row = (kind: string, windows: readonly Window[]): FaultImpactStats => ({
    kind,
    count: kind === 'all' ? inflicted.length : windows.length,
    ok: within(ends.ok, windows),
    failed: within(ends.failed, windows),
    indefinite: within(ends.indefinite, windows),
    readStallMs: longestStallMs(ends.readsOk, windows, whole),
    writeStallMs: longestStallMs(ends.writesOk, windows, whole),
  })
  return [
    ...kinds.map((kind) =>
      row(
        kind,
        inflicted.filter((fault) => fault.kind === kind),
      ),
    ),
    row('all', [whole]),
  ]
}

interface Window {
  readonly fromUs: number
  readonly toUs: number
}

function endsOf(events: readonly HistoryEvent[]): Ends {
  const ends: Ends = { ok: [], failed: [], indefinite: [], readsOk: [], writesOk: [] }
  const reads = new Set<number>()
  for (const event of events) {
    if (event.type === 'invoke') {
      if (isRead(event)) reads.add(event.op)
    } else if (event.type === 'ok') {
      ends.ok.push(event.time)
      const list = reads.has(event.op) ? ends.readsOk : ends.writesOk
      list.push(event.time)
    } else if (event.type === 'fail') ends.failed.push(event.time)
    else ends.indefinite.push(event.time)
  }
  return ends
}

const within = (times: readonly number[], windows: readonly Window[]) =>
  times.filter((time) => windows.some(({ fromUs, toUs }) => time >= fromUs && time <= toUs)).length

function longestStallMs(times: readonly number[], windows: readonly Window[], whole: Window): number {
  const marks = [
    whole.fromUs,
    ...times.filter((time) => time > whole.fromUs && time < whole.toUs),
    whole.toUs,
  ]
  let longest = 0
  for (const [index, toUs] of marks.entries()) {
    const fromUs = marks[index - 1] ?? toUs
    if (toUs - fromUs > longest && windows.some((window) => window.fromUs < toUs && window.toUs > fromUs))
      longest = toUs - fromUs
  }
  return longest / 1000
}
