import type { WriteResult } from '../../protocol/commands.ts'
import { bytesOfWriteResult, type EntryOriginRequest } from '../../protocol/entry.ts'
import { asSeq, asSessionRequestNumber, asVersion, type Seq } from '../../protocol/ids.ts'
import type { ClientSessionRecord } from './clean-store.ts'

/**
 * The results of the requests from `from` up to but excluding `to`. Only one request is stored, as `origin`
 * and its `seq`. A request whose number is n higher has a seq and a version that are n higher, too.
 */
interface Range {
  readonly seq: Seq
  readonly origin: EntryOriginRequest
  from: number
  to: number
}

/**
 * The results of one client session's requests, by request number. The puts that a client sends together
 * become consecutive entries, and share one range. So adding and deleting a result usually changes one
 * number.
 */
export class ResultRanges {
  /** In the order of their request numbers. */
  readonly #ranges: Range[] = []
  count = 0
  /** The size of the values in the results. */
  bytes = 0

  /** Returns the seq of the entry that holds a request's result, or null if there is none. */
  seqOf(request: number): Seq | null {
    const range = this.#rangeOf(request)
    return range === null ? null : seqIn(range, request)
  }

  resultOf(request: number): WriteResult | null {
    const range = this.#rangeOf(request)
    return range === null ? null : resultIn(range, request)
  }

  /** Returns all results in the order of the log. */
  list(): ClientSessionRecord['origins'] {
    const results = []
    for (const range of this.#ranges.toSorted((a, b) => seqIn(a, a.from) - seqIn(b, b.from)))
      for (let request = asSessionRequestNumber(range.from); request < range.to; request++) {
        const origin = { ...range.origin, requestNumber: request, result: resultIn(range, request) }
        results.push({ seq: seqIn(range, request), origin })
      }
    return results
  }

  /**
   * Adds the result of the entry at `seq`, or those of a run that begins with it (see `BatchVisitor`). They
   * replace earlier results of the same requests.
   *
   * @param skipped - how many entries at the beginning of the run are left out.
   */
  add(seq: Seq, origin: EntryOriginRequest, count = 1, skipped = 0): void {
    const from = origin.requestNumber + skipped
    const to = origin.requestNumber + count
    this.delete(from, to)
    this.count += to - from
    this.bytes += bytesOfWriteResult(origin.result)
    const index = this.#indexOf(from)
    const before = index > 0 ? this.#ranges[index - 1] : undefined
    if (before !== undefined && skipped === 0 && continues(before, seq, origin)) before.to = to
    else this.#ranges.splice(index, 0, { seq, origin, from, to })
  }

  /** Deletes the results of the requests from `from` up to but excluding `to`. */
  delete(from: number, to: number): void {
    const ranges = this.#ranges
    for (let index = this.#indexOf(from); index < ranges.length;) {
      const range = ranges[index] as Range
      if (range.from >= to) return
      if (range.from >= from) this.#shorten(index, Math.min(to, range.to) - range.from)
      else {
        // Split off the part before `from`, which stays. The next pass shortens the rest.
        ranges.splice(index++, 0, { ...range, to: from })
        range.from = from
      }
    }
  }

  /** Deletes the first results of a range. */
  #shorten(index: number, count: number): void {
    const range = this.#ranges[index] as Range
    range.from += count
    this.count -= count
    if (range.from < range.to) return
    this.bytes -= bytesOfWriteResult(range.origin.result) // a result with values is alone in its range
    if (index === 0) this.#ranges.shift()
    else this.#ranges.splice(index, 1)
  }

  #rangeOf(request: number): Range | null {
    const range = this.#ranges[this.#indexOf(request)]
    return range !== undefined && range.from <= request ? range : null
  }

  /** Returns the index of the first range that ends after a request, or the number of ranges. */
  #indexOf(request: number): number {
    const ranges = this.#ranges
    let low = 0
    let high = ranges.length
    if (high === 0 || (ranges[high - 1] as Range).to <= request) return high // a new request
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((ranges[middle] as Range).to > request) high = middle
      else low = middle + 1
    }
    return low
  }
}

const seqIn = ({ seq, origin }: Range, request: number): Seq => asSeq(seq + request - origin.requestNumber)

function resultIn({ origin: { requestNumber, result } }: Range, request: number): WriteResult {
  if (result.type !== 'written') return result
  return {
    type: 'written',
    version: asVersion(result.version + request - requestNumber),
    number: result.number,
  }
}

/** Whether a range would give exactly this result for the request after its last one. */
function continues(range: Range, seq: Seq, next: EntryOriginRequest): boolean {
  const { requestNumber, answeredBelow, result } = range.origin
  return (
    next.requestNumber === range.to &&
    seq === seqIn(range, range.to) &&
    next.answeredBelow === answeredBelow &&
    result.type === 'written' &&
    next.result.type === 'written' &&
    next.result.version === result.version + range.to - requestNumber &&
    next.result.number === result.number
  )
}
