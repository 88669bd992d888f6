/** Passes over what has no place in this store, so that what follows can be read. */
import type { RdbReader } from './bytes.ts'
import { RdbError } from './rdb-error.ts'

/** Calls `skip` as often as the length that comes next says. */
function each(reader: RdbReader, skip: () => void): void {
  for (let left = reader.length(); left > 0; left--) skip()
}

function lengths(reader: RdbReader, count: number): void {
  for (let i = 0; i < count; i++) reader.length()
}

/** An id of an entry, and when something happened to it. */
const [ID_BYTES, TIME_BYTES] = [16, 8]

/** Passes over a stream. Its three versions are those of Redis 5, 7 and 7.2, which have added fields. */
export function skipStream(reader: RdbReader, version: 1 | 2 | 3): void {
  each(reader, () => {
    reader.string()
    reader.string()
  })
  // The length and the last id. Then the first id, the greatest deleted one, and a count.
  lengths(reader, version === 1 ? 3 : 8)
  each(reader, () => {
    reader.string() // a group of consumers
    lengths(reader, version === 1 ? 2 : 3)
    each(reader, () => {
      reader.take(ID_BYTES + TIME_BYTES)
      reader.length()
    })
    each(reader, () => {
      reader.string() // a consumer
      reader.take(version === 3 ? 2 * TIME_BYTES : TIME_BYTES)
      each(reader, () => reader.take(ID_BYTES))
    })
  })
}

/** How values of modules are marked. */
const [END, INTEGER, UNSIGNED, FLOAT, DOUBLE, STRING] = [0, 1, 2, 3, 4, 5]

export function skipModule(reader: RdbReader): void {
  reader.length() // the module
  for (let kind = reader.length(); kind !== END; kind = reader.length()) {
    if (kind === INTEGER || kind === UNSIGNED) reader.length()
    else if (kind === FLOAT) reader.take(4)
    else if (kind === DOUBLE) reader.take(8)
    else if (kind === STRING) reader.string()
    else throw new RdbError('a value of a module has an unknown form')
  }
}
