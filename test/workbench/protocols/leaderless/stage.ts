/**
 * The stage for scenarios of protocols without a leader. It holds the messages that bare cores send until the
 * scenario delivers them, and records what clients see for the checker. It knows no protocol.
 *
 * The scenarios also run in mutant builds (test/mutants/tell-story.ts), so they must not import vitest.
 */
import assert from 'node:assert/strict'
import type { Failure, ReadResult, VersionedValue, WriteResult } from '../../../../protocol/commands.ts'
import { ERRORS } from '../../../../protocol/errors.ts'
import { asRequestId, type RequestId } from '../../../../protocol/ids.ts'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import type { KvInput, KvOutput } from '../../../../workbench/sim/checker/operations.ts'
import { eventsToOperations, HistoryRecorder } from '../../../../workbench/sim/client/history-recorder.ts'

/** Scenarios by title. Each one throws if its history is not linearizable. */
export type Stories = Readonly<Record<string, () => Promise<void>>>

export type Result = ReadResult | WriteResult | Failure

export interface Parcel<Name, Message> {
  readonly from: Name
  readonly to: Name
  readonly message: Message
}

export const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)

export class Stage<Name, Message> {
  /** The messages that were sent and not yet delivered, oldest first. */
  wire: Parcel<Name, Message>[] = []
  readonly #receive: (parcel: Parcel<Name, Message>) => void
  readonly #history = new HistoryRecorder({ nowUs: 0 })
  readonly #inputs = new Map<RequestId, KvInput>()
  readonly #results = new Map<RequestId, Result>()

  /** @param receive - gives a message to its receiver, and ends that member's iteration. */
  constructor(receive: (parcel: Parcel<Name, Message>) => void) {
    this.#receive = receive
  }

  // The network.

  send(from: Name, to: Name, message: Message): void {
    this.wire.push({ from, to, message })
  }

  /** Removes the messages on a link. They are lost, unless the scenario passes them to `deliverLate`. */
  take(from: Name, to: Name): Parcel<Name, Message>[] {
    const taken = this.wire.filter((parcel) => parcel.from === from && parcel.to === to)
    this.wire = this.wire.filter((parcel) => !taken.includes(parcel))
    return taken
  }

  deliverLate(parcels: readonly Parcel<Name, Message>[]): void {
    for (const parcel of parcels) this.#receive(parcel)
  }

  /** Delivers the messages that are on a link now, in order. */
  deliver(from: Name, to: Name): void {
    this.deliverLate(this.take(from, to))
  }

  /** Delivers the messages on a link, and then those on the way back. */
  roundTrip(from: Name, to: Name): void {
    this.deliver(from, to)
    this.deliver(to, from)
  }

  // The clients. Each operation has a client of its own.

  /** Records a call, and returns the id with which the scenario gives it to a core. */
  begin(input: KvInput): RequestId {
    const request = asRequestId(this.#history.invoke(`client ${this.#inputs.size + 1}`, input))
    this.#inputs.set(request, input)
    return request
  }

  /** Records a core's reply. The history has no versions, so the checker compares only values. */
  reply(request: RequestId, result: Result): void {
    const input = this.#inputs.get(request)
    assert(input !== undefined && !this.#results.has(request), `request ${request} waits for no reply`)
    this.#results.set(request, result)
    if (!('code' in result)) this.#history.ok(request, outputOf(input, result))
    else if (ERRORS[result.code].outcome === 'definite') this.#history.fail(request, result.code)
    else this.#history.info(request, result.code)
  }

  /** Returns the reply to a request, or null if there is none yet. */
  resultOf(request: RequestId): Result | null {
    return this.#results.get(request) ?? null
  }

  /** Returns what a get has found: null for an absent key, and undefined if it has no value as its reply. */
  valueOf(request: RequestId): string | null | undefined {
    const result = this.resultOf(request)
    return result?.type === 'values' ? (foundOf(result.values[0] ?? null)?.value ?? null) : undefined
  }

  /** @throws an error with the checker's explanation, unless the history so far is linearizable. */
  assertLinearizable(): void {
    const { conclusion, parts } = checkLinearizability(eventsToOperations(this.#history.events), {
      model: 'key-value',
    })
    const reasons = parts.flatMap(({ reason }) => reason ?? [])
    if (conclusion !== 'linearizable') throw new Error(`${conclusion}: ${reasons.join('\n')}`)
  }
}

const foundOf = (found: VersionedValue | null) => found && { value: new TextDecoder().decode(found.value) }

function outputOf(input: KvInput, result: ReadResult | WriteResult): KvOutput {
  if (result.type === 'values') return { found: foundOf(result.values[0] ?? null) }
  if (result.type === 'unmatched') return { matched: false, current: foundOf(result.current) }
  assert(result.type === 'written', `the stage knows no result "${result.type}"`)
  if (input.f === 'cas') return { matched: true }
  return result.number === null ? {} : { number: result.number }
}
