/**
 * Reads RDB files, which Redis and Valkey write with SAVE and BGSAVE, and which `redis-cli --rdb` downloads.
 */

import { dialectForVersion, type RdbDialect, SUPPORTED_RDB_VERSIONS_TEXT } from './dialect.ts'
import { type HashTemplates, readHashTemplate } from './hash-templates.ts'
import { type ByteSource, RdbPrimitiveReader } from './primitive-reader.ts'
import { RdbError } from './rdb-error.ts'
import { skipModuleMetadata, skipRdbModuleValue } from './skip-unsupported.ts'
import { type RdbValue, readRdbValue } from './value-reader.ts'

/** Length of the beginning of a file, such as `REDIS0014` or `VALKEY080`. */
export const RDB_HEADER_BYTES = 9
const HEADER = /^(?:REDIS(\d{4})|VALKEY(\d{3}))/

/** Whether these first bytes of a file are those of an RDB file. */
export const hasRdbSignature = (first: Buffer): boolean =>
  /^(REDIS|VALKEY)/.test(first.toString('latin1', 0, RDB_HEADER_BYTES))

/** The opcodes of the records in a file that are not keys. */
const OPCODE = {
  /** Redis must not evict the next key. This store evicts none. */
  noEviction: 241,
  hashTemplate: 242,
  /** In Redis 8.6, this opcode begins a key to which modules have attached data. */
  metadata: 243,
  /** In Valkey 9, the same opcode begins a record about slots that the server is importing. */
  slotImport: 243,
  slot: 244,
  functions: 245,
  moduleData: 247,
  idleTime: 248,
  frequency: 249,
  information: 250,
  sizes: 251,
  expiryMs: 252,
  expirySeconds: 253,
  database: 254,
  end: 255,
} as const

/** Files have a checksum from this version on. */
const CHECKSUM_VERSION = 5
const CHECKSUM_BYTES = 8
/**
 * The length of the marker that Redis sends after an RDB file that it transfers over the network. `redis-cli
 * --rdb` removes it when it writes to a file, but not when it writes to a pipe.
 */
const TRANSFER_MARK_BYTES = 40

/** The bytes of a file. */
export interface RdbSource extends ByteSource {
  /** Returns the CRC-64 of all bytes that have been taken. */
  checksum(): Buffer
}

/** A key with its value. Members that the caller does not read are skipped. */
export interface RdbKeyWithValue {
  readonly type: 'key'
  readonly database: number
  readonly key: Buffer
  /** The expiry time in milliseconds since 1970, or null if the key does not expire. */
  readonly expiresAt: number | null
  readonly value: RdbValue
}

/** A key, or other user data that this store does not support. */
type RdbItem = RdbKeyWithValue | { readonly type: 'other'; readonly what: string }

/**
 * Yields the items of a file in order.
 *
 * @throws {RdbError} the file is corrupt or is not an RDB file. A wrong checksum is detected only after the
 * last item.
 */
export function* readRdbItems(source: RdbSource): Generator<RdbItem, void> {
  const reader = new RdbPrimitiveReader(source)
  const { version, dialect } = readHeader(reader)
  const templates = new Map<number, Buffer[]>()
  let database = 0
  let expiresAt: number | null = null
  for (let opcode = reader.byte(); opcode !== OPCODE.end; opcode = reader.byte()) {
    if (opcode === OPCODE.database) database = reader.length()
    else if (opcode === OPCODE.expiryMs) expiresAt = reader.timestampMs()
    else if (opcode === OPCODE.expirySeconds) expiresAt = 1000 * reader.take(4).readInt32LE()
    else if (opcode === OPCODE.information) refuseAppendOnlyBase(reader.string(), reader.string())
    else if (opcode === OPCODE.functions) {
      reader.string()
      yield { type: 'other', what: 'a library of functions: this store has none' }
    } else if (opcode === OPCODE.hashTemplate && dialect === 'redis') {
      const { id, names } = readHashTemplate(reader)
      templates.set(id, names)
    } else if (opcode === OPCODE.noEviction && dialect === 'redis') continue
    else if (opcode === OPCODE.moduleData) {
      skipRdbModuleValue(reader)
      yield { type: 'other', what: 'the data of a module: this store has no modules' }
    } else if (opcode === OPCODE.slotImport && dialect === 'valkey')
      throw new RdbError('it was saved while slots moved to its server, so keys are missing; save it again')
    else if (!skipAuxiliaryRecord(reader, opcode)) {
      const { key, value } = readKey(reader, opcode, dialect, templates)
      yield { type: 'key', database, key, expiresAt, value }
      skipRest(value)
      expiresAt = null
    }
  }
  if (version >= CHECKSUM_VERSION) verifyChecksum(reader, source.checksum())
  verifyEnd(source)
}

function readHeader(reader: RdbPrimitiveReader): { readonly version: number; readonly dialect: RdbDialect } {
  const [header, redisVersion, valkeyVersion] =
    HEADER.exec(reader.take(RDB_HEADER_BYTES).toString('latin1')) ?? []
  if (header === undefined) throw new RdbError('this is not an RDB file')
  const version = Number(redisVersion ?? valkeyVersion)
  const dialect = redisVersion === undefined ? 'valkey' : 'redis'
  if (dialectForVersion(version) === dialect) return { version, dialect }
  throw new RdbError(`its format ${header} is unknown; the known versions are ${SUPPORTED_RDB_VERSIONS_TEXT}`)
}

/** Why the first file of Redis's append-only folder cannot be imported, and what to do. */
export const APPEND_ONLY_BASE_TEXT =
  'it is the base of an append-only folder, and lacks the later writes in the files beside it. ' +
  'Start a Redis with --appendonly yes on a copy of that folder, and import what `redis-cli --rdb dump.rdb` fetches'

/** Takes the name and the value of a record of information about the file. */
function refuseAppendOnlyBase(name: Buffer, value: Buffer): void {
  if (name.toString() === 'aof-base' && value.toString() !== '0') throw new RdbError(APPEND_ONLY_BASE_TEXT)
}

function readKey(
  reader: RdbPrimitiveReader,
  opcode: number,
  dialect: RdbDialect,
  templates: HashTemplates,
): Pick<RdbKeyWithValue, 'key' | 'value'> {
  const type = opcode === OPCODE.metadata ? skipModuleMetadata(reader) : opcode
  const key = reader.string()
  const value = readRdbValue(reader, type, dialect, templates)
  if (opcode !== OPCODE.metadata) return { key, value }
  const reason = 'a module of Redis has attached data to it'
  return { key, value: { type: 'unsupported', reason, skip: () => skipRest(value) } }
}

/** Skips the part of a value that has not been read. */
function skipRest(value: RdbValue): void {
  if (value.type === 'unsupported') value.skip()
  else if (value.type !== 'string') for (const _ of value.members);
}

/**
 * Skips a record that says nothing about keys.
 * @returns whether `opcode` was the opcode of such a record.
 */
function skipAuxiliaryRecord(reader: RdbPrimitiveReader, opcode: number): boolean {
  // `sizes` counts all keys and the expiring ones. `slot` has a slot's number and the same two counts.
  if (opcode === OPCODE.idleTime) reader.length()
  else if (opcode === OPCODE.frequency) reader.byte()
  else if (opcode === OPCODE.sizes) for (let i = 0; i < 2; i++) reader.length()
  else if (opcode === OPCODE.slot) for (let i = 0; i < 3; i++) reader.length()
  else return false
  return true
}

/** Checks the file's checksum. Zeros are accepted, because a server with `rdbchecksum no` writes them. */
function verifyChecksum(reader: RdbPrimitiveReader, computed: Buffer): void {
  const stated = reader.take(CHECKSUM_BYTES)
  if (stated.some((byte) => byte !== 0) && !stated.equals(computed))
    throw new RdbError('its checksum is wrong')
}

/**
 * Checks that no data follows the end of the RDB content. Redis's append-only file can begin with RDB content
 * and continue with later writes. It is refused, because those writes would be lost silently.
 */
function verifyEnd(source: ByteSource): void {
  const { left } = source
  if (left === 0) return
  if (left === TRANSFER_MARK_BYTES && /^[0-9a-f]+$/.test(source.take(left).toString('latin1'))) return
  throw new RdbError(`${left} bytes follow its end, as in an append-only file; create an RDB file with SAVE`)
}
