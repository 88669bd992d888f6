/** Encodes records as Redis commands for `redis-cli --pipe`. Each character of the output is one byte. */
import { asKey } from '../../protocol/ids.ts'
import { splitDatabaseKey } from '../../server/redis/keys/databases.ts'
import type { ImportExportRecord } from './record.ts'
import { recordToRedisCommands } from './redis-commands.ts'

/** Converts records to Redis commands, one record at a time. It remembers which database is selected. */
export class RespRecordEncoder {
  /**
   * The selected database, or null before the first record. So the output always begins with SELECT, because
   * the connection that replays it may not start in database 0.
   */
  #selectedDatabase: string | null = null

  encode(record: ImportExportRecord): string {
    const { database, name: redisKey } = splitDatabaseKey(asKey(record.key.toString('latin1')))
    const select = database === this.#selectedDatabase ? '' : encodeCommand(['SELECT', database])
    this.#selectedDatabase = database
    const commands = recordToRedisCommands(record).map(([command, ...args]) =>
      encodeCommand([command, redisKey, ...args]),
    )
    return select + commands.join('')
  }
}

/**
 * The command that is written at the end of a failed export. No server knows it, so `redis-cli --pipe` fails
 * too. Otherwise the shell pipeline would report success although keys are missing.
 */
export const INCOMPLETE_EXPORT_RESP_MARKER = encodeCommand(['CATENARY-EXPORT-IS-INCOMPLETE'])

/** Encodes a command in RESP, the protocol of Redis. A string must have one character for each byte. */
function encodeCommand(words: readonly (string | Buffer)[]): string {
  let text = `*${words.length}\r\n`
  for (const word of words)
    text += `$${word.length}\r\n${typeof word === 'string' ? word : word.toString('latin1')}\r\n`
  return text
}
