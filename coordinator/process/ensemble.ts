import {
  defineRecordLayout,
  JuteError,
  JuteReader,
  JuteWriter,
  type RecordOfLayout,
  readInt32At,
  readRecord,
  writeRecord,
} from '../../protocol/zookeeper/jute.ts'

/**
 * The identity of an ensemble (a group of coordinators with one Raft log). It is chosen once and stored in
 * the log, so all members share it.
 */
export interface EnsembleIdentity {
  /** A unique id, so that the data of two ensembles is never mixed. */
  readonly id: string
  /**
   * The key from which session passwords are derived, so that any member can check a password that another
   * member issued. It is never sent to clients.
   */
  readonly secret: Uint8Array
}

/** Stands for the ensemble's id while a coordinator does not know it. It is sent in payloads, too. */
export const NO_ENSEMBLE_ID = ''

/** Creates an ensemble's identity and its session passwords. The simulator has a seeded replacement. */
export interface EnsembleCrypto {
  newEnsemble(): EnsembleIdentity
  /** The password of a session: the same on every member, so that a client may resume anywhere. */
  passwordOf(ensemble: EnsembleIdentity, session: bigint): Uint8Array
  isPasswordOf(ensemble: EnsembleIdentity, session: bigint, password: Uint8Array | null): boolean
}

const MAGIC = 0x43544e45 // "CTNE" in ASCII; no znode command begins with these bytes
const MAGIC_BYTES = 4
const FORMAT = 1

const FOUNDING = defineRecordLayout('Founding', [
  ['magic', 'int'],
  ['format', 'int'],
  ['id', 'ustring'],
  ['secret', 'buffer'],
])

/**
 * Encodes the founding entry, which gives a new ensemble its identity. If the log has several such entries,
 * the first one is used.
 */
export function encodeFoundingEntry({ id, secret }: EnsembleIdentity): Uint8Array {
  const writer = new JuteWriter()
  writeRecord(writer, FOUNDING, { magic: MAGIC, format: FORMAT, id, secret })
  return writer.take()
}

/**
 * Decodes the founding entry. Returns null for any other log entry.
 * @throws {JuteError} if the founding entry has an unknown format.
 */
export function decodeFoundingEntry(bytes: Uint8Array): EnsembleIdentity | null {
  if (bytes.length < MAGIC_BYTES || readInt32At(bytes, 0) !== MAGIC) return null
  const { format, id, secret }: RecordOfLayout<typeof FOUNDING> = readRecord(new JuteReader(bytes), FOUNDING)
  if (format !== FORMAT || secret === null) throw new JuteError(`unknown founding entry: format ${format}`)
  return { id, secret: secret.slice() }
}
