import { setImmediate } from 'node:timers/promises'
import type { Client } from '../../client/index.ts'
import { exitAfter, interrupted, note } from '../output.ts'
import { Importer } from '../records/importer.ts'
import { Progress } from '../records/progress.ts'
import { complainOf, listed } from './left-out.ts'
import { checkRdb, RdbFile } from './rdb-file.ts'
import { RdbRecords } from './rdb-records.ts'

interface Options {
  readonly file: string
  /** The database of Redis whose keys are stored. */
  readonly database: number
  /** Number of the first key to store. */
  readonly fromKey: number
  readonly outstandingMax: number
}

/** Keys after which signals are heard, even if nothing has to be stored. */
const KEYS_PER_TURN = 1000

/**
 * Stores what an RDB file holds, and says what has no place in this store.
 *
 * @throws if the file is damaged, a key could not be stored, or some keys have no place here.
 */
export async function importRdb(client: Client, options: Options): Promise<void> {
  const { file: name, database, outstandingMax } = options
  await checkRdb(name)
  const file = new RdbFile(name)
  const records = new RdbRecords(file, database)
  const importer = new Importer(client, { outstandingMax, unit: 'key' })
  let signal: NodeJS.Signals | null = null
  void interrupted().then((received) => {
    signal = received
  })
  const progress = new Progress('importing', file.left)
  let left = file.left
  let problem: string | null = null
  try {
    for (const { number, record } of records.all(options.fromKey)) {
      importer.reach(number)
      if (signal !== null || importer.error !== null) break
      if (record !== null) await importer.put(number, record)
      else if (number % KEYS_PER_TURN === 0) await setImmediate()
      progress.addBytes(left - file.left)
      left = file.left
      progress.records(importer.stored)
    }
  } catch (error) {
    problem = (error as Error).message
  }
  await importer.drain()
  file.close()
  progress.records(importer.stored)
  progress.stop()
  note(`imported ${progress.summary}`)
  problem = importer.error?.message ?? problem
  if (problem === null && signal === null) {
    for (const [other, count] of records.elsewhere)
      note(`database ${other} has ${count} keys; --db ${other} imports them`)
    return complainOf(records.leftOut)
  }
  if (records.leftOut.length > 0) note(listed(records.leftOut))
  const { storedBelow } = importer
  const goOn = `All keys before number ${storedBelow} are stored; go on with --from-line ${storedBelow}`
  if (problem !== null) throw new Error(`${name}: ${problem}\n${goOn}`)
  note(goOn)
  if (signal !== null) exitAfter(signal)
}
