/** Records as commands of Redis, in the form that `redis-cli --pipe` reads. Each character is one byte. */
import { asKey } from '../../protocol/ids.ts'
import { splitDatabaseKey } from '../../server/redis/keys/databases.ts'
import { recordToRedisCommands } from './commands.ts'
import type { ImportExportRecord } from './record.ts'

/** Converts records to Redis commands, one record at a time. It remembers which database is selected. */
export class RespRecordEncoder {
  /**
   * The selected database. The output always begins with SELECT, because the connection that replays it may
   * not start in database 0.
   */
  #selected: string | null = null

  of(record: ImportExportRecord): string {
    const { database, name } = splitDatabaseKey(asKey(record.key.toString('latin1')))
    const selection = database === this.#selected ? '' : request(['SELECT', database])
    this.#selected = database
    const requests = recordToRedisCommands(record).map(([command, ...args]) =>
      request([command, name, ...args]),
    )
    return selection + requests.join('')
  }
}

/**
 * The command that is written at the end of a failed export. No server knows it, so `redis-cli --pipe` fails
 * too. Otherwise the shell pipeline would report success although keys are missing.
 */
export const INCOMPLETE_EXPORT_RESP_MARKER = request(['CATENARY-EXPORT-IS-INCOMPLETE'])

function request(words: readonly (string | Buffer)[]): string {
  let text = `*${words.length}\r\n`
  for (const word of words)
    text += `$${word.length}\r\n${typeof word === 'string' ? word : word.toString('latin1')}\r\n`
  return text
}
