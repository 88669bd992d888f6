/**
 * Keys that are written once, before the first fault, and that must be there at the end and in every backup.
 * They make each join copy some megabytes, and their rows are those in which bits flip.
 */
import { type ConnectOptions, connect } from '../../client/connect.ts'

export const LASTING_KEY_COUNT = 2000
/** LMDB gives a value of this size pages of its own, so a flipped bit in it damages nothing else. */
const VALUE_BYTES = 5000
const BATCH = 50

/** The text with which the value of a key begins. It occurs nowhere else. */
export const lastingText = (index: number): string => `lasting value ${index};`

const keyOf = (index: number) => `lasting:${index}`
const valueAt = (index: number) => lastingText(index).padEnd(VALUE_BYTES, '.')

async function forEachKey(action: (index: number) => Promise<unknown>): Promise<void> {
  for (let first = 0; first < LASTING_KEY_COUNT; first += BATCH)
    await Promise.all(Array.from({ length: BATCH }, (_, i) => action(first + i)))
}

export async function writeLastingKeys(options: ConnectOptions): Promise<void> {
  const client = await connect(options)
  await forEachKey((index) => client.put(keyOf(index), valueAt(index))).finally(() => client.close())
}

/** @throws if a key is missing, or has another value. */
export async function checkLastingKeys(options: ConnectOptions): Promise<void> {
  const client = await connect(options)
  await forEachKey(async (index) => {
    if ((await client.get(keyOf(index)))?.text() !== valueAt(index))
      throw new Error(`${keyOf(index)} is missing, or has a wrong value`)
  }).finally(() => client.close())
}
