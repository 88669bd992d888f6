/**
 * Since Redis 8.10, hashes with the same field names may share a *template* that lists those names, and hold
 * only their values. A file defines its templates before its keys. A DUMP payload has the names in the value.
 */
import { listpackEntries } from './compact-encodings.ts'
import type { RdbPrimitiveReader } from './primitive-reader.ts'
import { RdbError } from './rdb-error.ts'

type Field = readonly [name: Buffer, value: Buffer]

/** The field names of each template of a file, by its id. */
export type HashTemplates = ReadonlyMap<number, readonly Buffer[]>

/** All names are read before the first value. For a payload, very many would block the server's other clients. */
const PAYLOAD_NAMES_MAX = 65_536
/** The forms of the names in a payload. */
const NAMES_FORM = { listpack: 0, strings: 1 } as const

/** Reads the definition of a template in a file. */
export function readHashTemplate(reader: RdbPrimitiveReader): { id: number; names: Buffer[] } {
  const id = reader.length()
  // Copy the names, which would otherwise keep large pieces of the file in memory.
  return { id, names: Array.from(stringsOf(reader, reader.length()), (name) => Buffer.from(name)) }
}

/** Reads a small hash of a file: a listpack with the template's id, and then the values. */
export function* packedFieldsOfFile(
  reader: RdbPrimitiveReader,
  templates: HashTemplates,
): Generator<Field, void> {
  const entries = listpackEntries(reader.string())
  yield* withNames(findTemplate(templates, Number(entries.next().value?.toString())), entries)
}

/** Reads a large hash of a file: the template's id, and then a string for each value. */
export function* plainFieldsOfFile(
  reader: RdbPrimitiveReader,
  templates: HashTemplates,
): Generator<Field, void> {
  const names = findTemplate(templates, reader.length())
  yield* withNames(names, stringsOf(reader, names.length))
}

/** Reads a small hash of a payload: the names, and then a listpack as in a file. */
export function* packedFieldsOfPayload(reader: RdbPrimitiveReader): Generator<Field, void> {
  const names = readNamesOfPayload(reader)
  yield* withNames(names, listpackEntries(reader.string()).drop(1))
}

/** Reads a large hash of a payload: the names, and then a string for each value. */
export function* plainFieldsOfPayload(reader: RdbPrimitiveReader): Generator<Field, void> {
  const names = readNamesOfPayload(reader)
  yield* withNames(names, stringsOf(reader, names.length))
}

function findTemplate(templates: HashTemplates, id: number): readonly Buffer[] {
  const names = templates.get(id)
  if (names === undefined) throw new RdbError('a hash has an unknown template')
  return names
}

function readNamesOfPayload(reader: RdbPrimitiveReader): Buffer[] {
  const form = reader.length()
  if (form !== NAMES_FORM.listpack && form !== NAMES_FORM.strings)
    throw new RdbError('the names of a hash have an unknown form')
  const all =
    form === NAMES_FORM.listpack ? listpackEntries(reader.string()) : stringsOf(reader, reader.length())
  const names = all.take(PAYLOAD_NAMES_MAX + 1).toArray()
  if (names.length > PAYLOAD_NAMES_MAX) throw new RdbError('a template has too many names')
  return names
}

function* stringsOf(reader: RdbPrimitiveReader, count: number): Generator<Buffer, void> {
  for (let left = count; left > 0; left--) yield reader.string()
}

function* withNames(names: readonly Buffer[], values: Iterable<Buffer>): Generator<Field, void> {
  let count = 0
  for (const value of values) {
    const name = names[count++]
    if (name === undefined) break
    yield [name, value]
  }
  if (count !== names.length)
    throw new RdbError('a hash does not have one value for each name of its template')
}
