/** Gives the live page the newest lines of `catenary history` for one key. */
import type { Client } from '../../../client/index.ts'
import { forgetOldest } from '../../../protocol/forget-oldest.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { ReplacedValue } from '../../../protocol/key-history.ts'
import { cutBytes } from '../../../workbench/console/cut-bytes.ts'
import type { LiveKeyHistory } from '../../../workbench/console/snapshot.ts'
import { Coverage } from '../../history/coverage.ts'
import { bytesOfKey, describeAuthor, describeValue, valueAfter } from '../../history/describe-change.ts'
import { ChainLogReader, type KeyChange } from '../../history/log-reader.ts'
import { escapeToOneLine } from '../../output/bytes-as-text.ts'

const CHANGES_MAX = 20
const KEYS_MAX = 32

/** The state of reading one key's history. */
interface Reading {
  readonly reader: ChainLogReader
  readonly coverage: Coverage
  /** The newest changes, newest first. */
  changes: LiveKeyHistory['changes']
  count: number
}

/** Remembers how far it has read for the latest keys, so that a change does not cost the whole log again. */
export class KeyHistories {
  readonly #readings = new Map<Key, Reading>()

  /** @throws {StoreError} `FORBIDDEN` unless the user is an admin. */
  async read(client: Client, key: Key, signal: AbortSignal): Promise<LiveKeyHistory> {
    const chain = client.chainOf(bytesOfKey(key))
    const known = this.#readings.get(key)
    const reading = known?.reader.chain === chain ? known : beginReading(client, key, chain)
    // The reading is ours until we put it back. After a failure, the next request begins again.
    this.#readings.delete(key)
    for await (const event of reading.reader.read(signal)) {
      reading.coverage.add(event)
      if (event.type !== 'change' || event.change.key !== key) continue
      reading.changes = [describeChange(event.change), ...reading.changes].slice(0, CHANGES_MAX)
      reading.count++
    }
    this.#readings.set(key, reading)
    forgetOldest(this.#readings, KEYS_MAX)
    return { changes: reading.changes, count: reading.count, coverage: reading.coverage.describe() }
  }
}

function beginReading(client: Client, key: Key, chain: string | null): Reading {
  const reader = ChainLogReader.forEachChain(client, key).find((each) => each.chain === chain)
  if (reader === undefined) throw new Error('no chain holds this key now')
  return { reader, coverage: new Coverage(key), changes: [], count: 0 }
}

const describeChange = (change: KeyChange): LiveKeyHistory['changes'][number] => ({
  version: change.seq,
  atMs: change.record?.atWallMs ?? null,
  user: change.record && describeAuthor(change.record.author),
  before: describeBeginning(change.record?.replaced ?? { type: 'not-recorded' }),
  after: describeBeginning(valueAfter(change)),
})

function describeBeginning(held: ReplacedValue): string {
  if (held.type !== 'value') return describeValue(held)
  const value = cutBytes(held.value)
  return value.length === held.value.length ? describeValue(held) : `${escapeToOneLine(value)}…`
}
