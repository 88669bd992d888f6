import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../client/index.ts'
import { quoted } from '../bytes.ts'
import { interrupted, note } from '../output.ts'
import { Importer } from '../records/importer.ts'
import { Progress } from '../records/progress.ts'
import { eachOf } from './each-of.ts'
import { complainOf } from './left-out.ts'
import type { Source } from './source.ts'

interface Options {
  readonly outstandingMax: number
  /** Goes on with the changes until it is interrupted. */
  readonly follow: boolean
}

const PAUSE_MS = 200

/**
 * Copies everything that another store holds, and says what has no place in this one. Closes the source.
 *
 * @throws if a key could not be stored, some of what the other store holds has no place here, or the
 * connection broke and changes may be missing.
 */
export async function importFrom(client: Client, source: Source, options: Options): Promise<void> {
  try {
    const copy = new Copy(client, source, options.outstandingMax)
    if (options.follow) await source.follow()
    await copy.all()
    if (options.follow) await copy.followUntil(interrupted())
    copy.finish()
  } finally {
    await source.close()
  }
}

class Copy {
  readonly #client: Client
  readonly #source: Source
  readonly #importer: Importer
  readonly #outstandingMax: number
  /** Why a key has no place here, by the key. */
  readonly #refused = new Map<string, string>()
  #records = 0

  constructor(client: Client, source: Source, outstandingMax: number) {
    this.#client = client
    this.#source = source
    this.#outstandingMax = outstandingMax
    this.#importer = new Importer(client, { outstandingMax, unit: 'record' })
  }

  /** Copies every key, several at a time. */
  async all(): Promise<void> {
    const progress = new Progress('copying', await this.#source.size())
    const copy = async (key: Buffer) => {
      await this.#copy(key)
      progress.addBytes(1) // the total is the number of keys
      progress.addRecords(1)
    }
    try {
      await eachOf(this.#source.keys(), Math.min(this.#outstandingMax, 64), copy)
      await this.#importer.drain()
    } finally {
      progress.stop()
    }
    note(`copied ${progress.summary}`)
  }

  /** Copies what changes, until the signal comes and nothing is left. */
  async followUntil(signal: Promise<unknown>): Promise<void> {
    let goesOn = true
    void signal.then(() => {
      goesOn = false
    })
    note('following the changes; let the application write here now, then press Ctrl-C')
    const { changed } = this.#source
    for (let copied = 0; goesOn || changed.size > 0; ) {
      if (this.#source.lost !== null) throw changesMissing(this.#source.lost)
      const [key] = changed
      if (key === undefined) {
        if (copied > 0) note(`${copied} changes copied; none is left`)
        copied = 0
        await sleep(PAUSE_MS)
        continue
      }
      changed.delete(key)
      await this.#copy(Buffer.from(key, 'latin1'))
      copied++
    }
    await this.#importer.drain()
  }

  async #copy(key: Buffer): Promise<void> {
    const found = await this.#source.read(key)
    const name = key.toString('latin1')
    this.#refused.delete(name)
    if (found.type === 'unsupported') this.#refused.set(name, found.reason)
    else if (found.type === 'absent') {
      await this.#importer.drain() // an earlier value of this key may still be on its way
      await this.#client.delete(key)
    } else for await (const record of found.records) await this.#importer.put(++this.#records, record)
    if (this.#importer.error !== null) throw this.#importer.error
  }

  /** @throws some keys have no place here. */
  finish(): void {
    if (this.#importer.error !== null) throw this.#importer.error
    complainOf([...this.#refused].map(([key, reason]) => `${quoted(Buffer.from(key, 'latin1'))}: ${reason}`))
  }
}

const changesMissing = (cause: Error) =>
  new Error(`${cause.message}\nSome changes may be missing: begin the import again`, { cause })
