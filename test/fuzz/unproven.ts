/**
 * Generates the frames of a client that cannot authenticate at a server that requires it. The only allowed
 * effect is a failed login.
 */
import { encodeFrame } from '../../protocol/frame.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { changedOnce, randomBytes } from './mutations.ts'
import type { PayloadMaker } from './payload-maker.ts'

const NONCES = ['abcdefghijkl', 'x'.repeat(7), 'y'.repeat(129), 'a,b', '', '%'.repeat(20)]
const NAMES = ['member', 'admin', 'default', '=2C', '=3D=', 'n=x', '', '__proto__', 'z'.repeat(700)]
const HEADERS = ['p=catenary-hellos,,', 'p=catenary-hellos,,', 'n,,', 'y,,', 'p=tls-unique,,', 'p=,a=x,', '']
const INTS = [0, -1, 0x3d3d3d3d, 0x2c2c2c2c, 0x723d723d]

const ascii = (text: string) => Uint8Array.from(text, (character) => character.charCodeAt(0))

/**
 * Generates the frames after a hello, and counts the mutated ones. The first frame that is not part of the
 * authentication closes the connection.
 */
export function unprovenFrames(
  rng: Rng,
  payloads: PayloadMaker,
): { readonly frames: readonly Uint8Array[]; readonly mutated: number } {
  const how = rng.fraction()
  const payload = rng.pick([
    () => payloads.client(),
    () => payloads.changed(),
    () => payloads.chain(),
    () => payloads.bomb(),
  ])()
  if (how < 0.3) return { frames: [encodeFrame(payload)], mutated: 1 }
  if (how < 0.4) return { frames: [encodeFrame(payloads.noise())], mutated: 1 }
  const first = ascii(`${rng.pick(HEADERS)}n=${rng.pick(NAMES)},r=${rng.pick(NONCES)}`)
  const begun = rng.chance(0.5) ? first : spoilt(rng, first)
  const final = ascii(`c=${base64(rng)},r=${rng.pick(NONCES)},p=${base64(rng)}`)
  const second = rng.pick([() => final, () => spoilt(rng, final), () => payload, () => begun])()
  return { frames: [encodeFrame(begun), encodeFrame(second)], mutated: 2 }
}

const spoilt = (rng: Rng, text: Uint8Array): Uint8Array =>
  changedOnce(rng, text.slice(), { headerBytes: 1, numbers: INTS, other: text })

const base64 = (rng: Rng): string =>
  Buffer.from(randomBytes(rng, rng.pick([0, 1, 31, 32, 33, 200]))).toString('base64')
