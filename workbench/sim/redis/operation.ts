import type { Key } from '../../../protocol/ids.ts'
import type { CommandWords, RespReply } from './resp.ts'

/** A command with its keys and values filled in. */
export interface DrawnRedisCommand {
  readonly words: CommandWords
  /**
   * The command as the reference model runs it. A script's hash is replaced by the script's text, and each
   * time to live by its code (see `CodedTtl`).
   */
  readonly modelWords: CommandWords
  /** Whether it may change keys. */
  readonly writes: boolean
  /** The keys that it may use, by their names in the store. */
  readonly keys: readonly Key[]
  readonly timesToLive: readonly CodedTtl[]
}

/**
 * A time to live that ends during the run. The clock of the reference model stands still, so the model cannot
 * use the real value. It stores a unique number (`codeMs`) instead, which identifies the operation that set
 * the time to live.
 */
export interface CodedTtl {
  readonly ms: number
  readonly codeMs: number
}

/** Commands that take effect at one moment: a single one, or a transaction. */
export interface RedisOperation {
  readonly client: string
  commands: readonly DrawnRedisCommand[]
  /** The prefix of the keys of the selected database. */
  readonly databasePrefix: string
  readonly protocol: 2 | 3
  /**
   * Identifies the client connection. The operations of one connection take effect in the order of their
   * calls.
   */
  readonly connection: object
  readonly callUs: number
  /** The time of the reply. It is infinite until a reply tells the outcome. */
  returnUs: number
  /** `open` means that the outcome is unknown. `refused` means that the operation had no effect. */
  outcome: 'open' | 'done' | 'refused'
  /** One reply for each command, once it is done. */
  replies: readonly RespReply[]
}

export const redisOperationKeys = ({ commands }: Pick<RedisOperation, 'commands'>): Key[] => [
  ...new Set(commands.flatMap(({ keys }) => keys)),
]

export function describeRedisOperation(operation: RedisOperation): string {
  const { client, commands, callUs, returnUs, outcome, replies } = operation
  const asked = commands.map(({ words }) => words.join(' ')).join('; ')
  const seconds = (us: number) => (us / 1e6).toFixed(6)
  const end = outcome === 'open' ? 'unknown' : `${seconds(returnUs)} ${JSON.stringify(replies)}`
  return `${seconds(callUs)} ${client}: ${asked} -> ${end}`
}
