/**
 * Compares the codecs with the bytes that those of releases 0.6.0 and 0.7.0 have made. A round trip would not
 * notice that encoder and decoder have changed together. Never record a published version again: other bytes
 * need a new protocol version.
 */
import { readFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  coordinatorMessageToArray,
  decodeCoordinatorMessageBatch,
  encodeCoordinatorMessageBatch,
} from '../../../coordinator/process/peer-messages.ts'
import {
  decodeClientBatch,
  decodeServerToClientBatch,
  encodeClientBatch,
  encodeServerToClientBatch,
} from '../../../protocol/codec/client-codec.ts'
import { decodePeerBatch, encodePeerBatch } from '../../../protocol/codec/peer-codec.ts'
import { chainItem, clientMessage, serverMessage } from './arbitraries.ts'
import { SAMPLES } from './samples.ts'

const VERSION_12 = JSON.parse(readFileSync(new URL('version-12.json', import.meta.url), 'utf8'))

const CODECS = {
  client: { encode: encodeClientBatch, decode: decodeClientBatch },
  server: { encode: encodeServerToClientBatch, decode: decodeServerToClientBatch },
  peer: { encode: encodePeerBatch, decode: decodePeerBatch },
  coordinator: {
    encode: (messages) =>
      encodeCoordinatorMessageBatch('ensemble', messages.map(coordinatorMessageToArray), {
        sender: 'd',
        receiver: 'e',
      }),
    decode: (payload) => decodeCoordinatorMessageBatch(payload).messages,
  },
}

describe.each(Object.entries(CODECS))('the %s message', (sender, { encode, decode }) => {
  test.each(Object.entries(SAMPLES[sender]))('%s has the bytes of version 12', (name, message) => {
    const recorded = VERSION_12[sender][name]
    expect(encode([message]).toHex()).toBe(recorded)
    expect(decode(Uint8Array.fromHex(recorded))).toEqual([message])
  })
})

test.each([
  ['client', clientMessage],
  ['server', serverMessage],
  ['peer', chainItem],
])('every type of %s message has a sample', async (sender, arbitrary) => {
  const typesOf = (items) => new Set(items.map((item) => (item.message ?? item).type))
  const drawn = await fc.sample(arbitrary, { numRuns: 500, seed: 1 })
  expect(typesOf(Object.values(SAMPLES[sender]))).toEqual(typesOf(drawn))
})
