import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../client/connect.ts'
import { checkLastingKeys } from './lasting-keys.ts'
import type { Machines } from './machine.ts'

/** This key is written just before each backup, which must therefore contain the new value. */
const MARK = 'backup-number'

/** Takes the backups of a run of the torture, and keeps the last one. */
export class Backups {
  readonly #cluster: Machines
  readonly #directory: string
  #begun = 0
  #last = 0

  constructor(cluster: Machines, directory: string) {
    this.#cluster = cluster
    this.#directory = directory
  }

  #file(number: number): string {
    return join(this.#directory, `${number}.backup`)
  }

  async take(): Promise<void> {
    const number = ++this.#begun
    await this.#cluster.command('put', MARK, String(number))
    await this.#cluster.command('backup', this.#file(number))
    rmSync(this.#file(this.#last), { force: true })
    this.#last = number
  }

  /** Restores the last backup into an empty cluster. @throws if that fails, or if a key is missing there. */
  async restoreInto(cluster: Machines): Promise<void> {
    await cluster.command('restore', this.#file(this.#last))
    // The backup has brought its users along.
    const options = { ...cluster.connectOptions, password: this.#cluster.logins.app }
    await checkLastingKeys(options)
    const client = await connect(options)
    const mark = await client.get(MARK).finally(() => client.close())
    if (mark?.text() !== String(this.#last))
      throw new Error(`backup ${this.#last} lacks the last write before it`)
  }
}
