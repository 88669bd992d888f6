/**
 * Sends JSON that may hold large values. A value can grow sixfold as JSON, and many callers may ask for it at
 * once. So it is encoded piece by piece, as fast as the caller reads, and other work runs in between.
 */
import { isUtf8 } from 'node:buffer'
import { once } from 'node:events'
import { StringDecoder } from 'node:string_decoder'
import { setImmediate } from 'node:timers/promises'
import { bytesToJsonField } from '../../runtime/json-records.ts'
import type { KeyCall } from './call.ts'

const PIECE_BYTES = 64 * 1024

/** Yields the JSON of `fields`, with `value` or `valueBase64` added. `fields` must not be empty. */
export function* jsonWithValue(fields: object, value: Uint8Array | null): Generator<string> {
  if (value === null) return yield JSON.stringify(fields)
  if (value.length <= PIECE_BYTES)
    return yield JSON.stringify({ ...fields, ...bytesToJsonField('value', value) })
  const isText = isUtf8(value)
  yield `${JSON.stringify(fields).slice(0, -1)},"${isText ? 'value' : 'valueBase64'}":"`
  const decoder = new StringDecoder(isText ? 'utf8' : 'base64')
  for (let at = 0; at < value.length; at += PIECE_BYTES)
    yield JSON.stringify(decoder.write(value.subarray(at, at + PIECE_BYTES))).slice(1, -1)
  yield `${decoder.end()}"}`
}

/** Resolves when the connection has taken all pieces. An abort between two pieces destroys the response. */
export async function sendPieces({ response, signal }: KeyCall, pieces: Iterable<string>): Promise<void> {
  let text = ''
  const flush = async () => {
    if (!response.write(text)) await once(response, 'drain', { signal: signal() }).catch(() => {})
    text = ''
  }
  for (const piece of pieces) {
    text += piece
    if (text.length < PIECE_BYTES) continue
    await flush()
    await setImmediate()
    if (signal().aborted) return void response.destroy() // half an event must not look like a whole one
  }
  await flush()
}
