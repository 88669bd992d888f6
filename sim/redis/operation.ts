import type { Key } from '../../protocol/ids.ts'
import type { Reply, Words } from './resp.ts'

/** A command with its keys and values filled in. */
export interface DrawnCommand {
  readonly words: Words
  /** The command as the model runs it: scripts replace their hashes, and codes replace the `timesToLive`. */
  readonly modelWords: Words
  /** Whether it may change keys. */
  readonly writes: boolean
  /** The keys that it may use, by their names in the store. */
  readonly keys: readonly Key[]
  readonly timesToLive: readonly TimeToLive[]
}

/**
 * A time to live that expires during the run. The model's clock is fixed, so the model stores a unique code
 * instead, which identifies the operation that set it.
 */
export interface TimeToLive {
  readonly ms: number
  readonly codeMs: number
}

/** Commands that take effect at one moment: a single one, or a transaction. */
export interface RedisOperation {
  readonly client: string
  commands: readonly DrawnCommand[]
  /** The prefix of the keys of the selected database. */
  readonly area: string
  readonly protocol: 2 | 3
  /** Names the connection. The operations of one connection take effect in the order of their calls. */
  readonly connection: object
  readonly callUs: number
  returnUs: number
  /** `open` means that the outcome is unknown. It stays so unless a reply arrives. */
  outcome: 'open' | 'done' | 'refused'
  /** One reply for each command, once it is done. */
  replies: readonly Reply[]
}

export const keysIn = ({ commands }: Pick<RedisOperation, 'commands'>): Key[] => [
  ...new Set(commands.flatMap(({ keys }) => keys)),
]

export function describeOperation(operation: RedisOperation): string {
  const { client, commands, callUs, returnUs, outcome, replies } = operation
  const asked = commands.map(({ words }) => words.join(' ')).join('; ')
  const seconds = (us: number) => (us / 1e6).toFixed(6)
  const end = outcome === 'open' ? 'unknown' : `${seconds(returnUs)} ${JSON.stringify(replies)}`
  return `${seconds(callUs)} ${client}: ${asked} -> ${end}`
}
