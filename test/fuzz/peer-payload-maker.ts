/** Generates payloads for the coordinators' peer port, from a sender that is not a coordinator. */

import {
  type CoordinatorMessage,
  coordinatorMessageToArray,
  encodeCoordinatorMessageBatch,
} from '../../coordinator/process/peer-messages.ts'
import { asLogIndex, asTerm } from '../../coordinator/raft/ids.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { changedOnce, randomBytes } from './mutations.ts'

const NUMBERS = [0, 1, 2, 100, 2 ** 31, 2 ** 40, Number.MAX_SAFE_INTEGER]
const INTS = [0, -1, 0x7fffffff, 0x01ffffff, -0x22000001, 0x91919191]
const HUGE = [0xff, 0xff, 0xff, 0xff]

export class PeerPayloadMaker {
  readonly #rng: Rng

  constructor(rng: Rng) {
    this.#rng = rng
  }

  payload(): Uint8Array {
    const rng = this.#rng
    const how = rng.fraction()
    if (how < 0.15) return this.#bomb()
    if (how < 0.25) return randomBytes(rng, rng.scale(1, 300))
    const ensemble = rng.pick(['', 'another', '00000000', 'x'.repeat(300)])
    const arrays = Array.from({ length: rng.scale(1, 5) }, () => coordinatorMessageToArray(this.#message()))
    const payload = encodeCoordinatorMessageBatch(ensemble, arrays).slice()
    return how < 0.5
      ? payload
      : changedOnce(rng, payload, { headerBytes: 2, numbers: INTS, other: payload.slice() })
  }

  #bomb(): Uint8Array {
    const rng = this.#rng
    const depth = rng.scale(2, 20_000)
    const repeated = (...part: readonly number[]) => Array.from({ length: depth }, () => part).flat()
    return Uint8Array.from(
      rng.pick([
        repeated(0x91),
        repeated(0xdd, 1, 0xff, 0xff, 0xff),
        repeated(0x81, 0xa0),
        [0x92, 0xa0, 0xdd, ...HUGE],
        [0x92, 0xa0, 0xdf, ...HUGE],
        [0x92, 0xa0, 0xdb, ...HUGE, 0x61],
        [0x92, 0xa0, 0xc6, ...HUGE],
        [0x92, 0xa0, 0xc9, ...HUGE, 0x74],
        [0x92, 0xa0, 0xd4, 0x72, 0x40, 0x91, 0xa1, 0x61],
      ]),
    )
  }

  #message(): CoordinatorMessage {
    const rng = this.#rng
    const number = () => rng.pick(NUMBERS)
    const [term, index] = [asTerm(number()), asLogIndex(number())]
    const command = randomBytes(rng, rng.scale(1, 100))
    return rng.pick<() => CoordinatorMessage>([
      () => ({ type: 'forward', command }),
      () => ({ type: 'rejected', connection: number() }),
      () => ({ type: 'address', address: `${number()}:${number()}` }),
      () => ({ type: 'heard', sessions: [BigInt(number()), -1n] }),
      () => ({ type: 'raft', message: { type: 'timeout-now', term } }),
      () => ({ type: 'raft', message: { type: 'vote-reply', term, granted: true } }),
      () => ({
        type: 'raft',
        message: { type: 'vote-request', term, lastIndex: index, lastTerm: term, transfer: rng.chance(0.5) },
      }),
      () => ({
        type: 'raft',
        message: {
          type: 'append-entries',
          term,
          round: number(),
          prevIndex: index,
          prevTerm: term,
          commit: index,
          entries: [{ term, index: asLogIndex(index + 1), command }],
        },
      }),
    ])()
  }
}
