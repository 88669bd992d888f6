/**
 * Leaves a client's strong reads of keys as bytes, so that a server can answer them without a message object
 * or a string (docs/internals/chain.md).
 */
import type { ClientToServerMessage } from '../client-messages.ts'
import { asChainId, type ChainId, type Version } from '../ids.ts'
import { KeyBytes } from '../key-bytes.ts'
import { skipUnknownFields } from './added-fields.ts'
import { CLIENT, readClientMessage, readEachClientMessage, SERVER } from './client-codec.ts'
import { readConsistency } from './command-fields.ts'
import type { FieldReader } from './field-reader.ts'
import type { FieldWriter } from './field-writer.ts'

/** One request of a payload, or several consecutive strong gets. */
export type ClientRequests = ClientToServerMessage | EncodedGets

/**
 * Checks all requests of a payload, and decodes those that are no strong gets.
 * @throws {CodecError}
 */
export function readClientRequests(reader: FieldReader): ClientRequests[] {
  const requests: ClientRequests[] = []
  let gets = new EncodedGets(reader)
  readEachClientMessage(reader, () => {
    const wasEmpty = gets.isDone
    if (gets.extend()) {
      if (wasEmpty) requests.push(gets)
      return
    }
    if (!wasEmpty) gets = new EncodedGets(reader)
    requests.push(readClientMessage(reader))
  })
  return requests
}

/** Consecutive requests of the kind `get` or `getMany`, which are taken one after the other. */
export class EncodedGets {
  // The fields of the request that `beginNext` has read.
  chain = asChainId('')
  keyCount = 0
  #call = 0
  readonly #reader: FieldReader
  #key: KeyBytes | null = null
  /** The offset of the first request that was not taken yet, and the number of those requests. */
  #at = 0
  #leftCount = 0

  constructor(reader: FieldReader) {
    this.#reader = reader
  }

  get isDone(): boolean {
    return this.#leftCount === 0
  }

  /** Adds the request at the reader's position, and skips it. Returns false if it is no strong get. */
  extend(): boolean {
    const reader = this.#reader
    const { at } = reader
    if (!this.#readStart()) {
      reader.backTo(at)
      return false
    }
    for (let i = 0; i < this.keyCount; i++) reader.skipKey()
    if (this.#leftCount++ === 0) this.#at = at
    return true
  }

  /** Reads the next request up to its keys. It stays the next one until `endNext` or `decodeNext`. */
  beginNext(): void {
    this.#reader.seek(this.#at)
    this.#readStart()
  }

  /** Reads a key of that request. The result is valid until the next call. */
  nextKey(): KeyBytes {
    const reader = this.#reader
    this.#key ??= new KeyBytes(reader.payload, reader.view)
    return this.#key.select(reader.skipKey(), reader.at)
  }

  /** Begins the reply to that request. Each key's value must follow, as `writeVersionedValue` writes it. */
  beginReply(to: FieldWriter, commit: Version): void {
    to.byte(this.keyCount === 1 ? SERVER.value : SERVER.values)
    to.count(this.#call)
    to.count(commit)
    if (this.keyCount === 1) return
    to.flag(true) // the values are committed
    to.count(this.keyCount)
  }

  /** Takes the next request, after all its keys were read. */
  endNext(): void {
    skipUnknownFields(this.#reader)
    this.#at = this.#reader.at
    this.#leftCount--
  }

  /** Takes the next request as a message. */
  decodeNext(): ClientToServerMessage {
    const message = readClientMessage(this.#reader.seek(this.#at))
    this.endNext()
    return message
  }

  /** Reads the fields before the keys. Returns false if the request is no strong get. */
  #readStart(): boolean {
    const reader = this.#reader
    const kind = reader.byte()
    if (kind !== CLIENT['strong-get'] && kind !== CLIENT.get) return false
    this.#call = reader.count()
    this.chain = reader.name() as ChainId
    this.keyCount = 1
    if (kind !== CLIENT.get) return true
    if (readConsistency(reader).type !== 'strong') return false
    reader.count() // `atLeast`, which every strong read satisfies
    this.keyCount = reader.listLength()
    return true
  }
}
