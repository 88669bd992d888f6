/**
 * The sequential object that Redis histories are checked against: the real commands, run one after the other
 * on one copy of the keys. Other tests compare these commands with redis-server.
 */
import type { ProgramRunner, ProgramStoreView } from '../../../chain/extensions/programs/programs.ts'
import { UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import type { Mutation } from '../../../protocol/commands.ts'
import { asKey, asMillis, asVersion } from '../../../protocol/ids.ts'
import { decodeProgramAnswer, encodeProgram } from '../../../protocol/programs.ts'
import type { RedisListenerEnvironment } from '../../../server/redis/listener/environment.ts'
import { createProgramRunner } from '../../../server/redis/programs/program.ts'
import { SharedProgramServices } from '../../../server/redis/programs/program-services.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { type DrawnRedisCommand, type RedisOperation, redisOperationKeys } from './operation.ts'
import { type RespReply, readReply } from './resp.ts'

export type RedisModelInput = Pick<RedisOperation, 'commands' | 'databasePrefix' | 'protocol'>
export type RedisModelKeyspace = Pick<ProgramStoreView, 'newest' | 'newestFrom'>

/** The fixed time of the model's clock. It is earlier than the start of every run. */
export const REDIS_MODEL_FIXED_CLOCK_MS = asMillis(1_000_000_000_000)

/** The model holds all keys, so a script may use any key that it has not declared. */
const ANY_KEY = { isOnlyChain: true, use: () => {}, useAll: () => {} }

export class RedisReferenceModel {
  readonly #programRunner: ProgramRunner

  constructor(environment: RedisListenerEnvironment) {
    this.#programRunner = createProgramRunner(new SharedProgramServices(environment))
  }

  /**
   * Runs commands atomically.
   *
   * @param version - a unique number, which becomes the id of any collection that the commands create.
   */
  run(
    input: RedisModelInput,
    keyspace: RedisModelKeyspace,
    version = 1,
  ): { replies: RespReply[]; writes: readonly Mutation[] } {
    const { commands, databasePrefix, protocol } = input
    const requests = commands.map(({ modelWords }) =>
      Object.assign(RespRequestArguments.of(modelWords), { databasePrefix }),
    )
    const options = {
      keys: redisOperationKeys(input),
      protocol,
      watched: new Map(),
      grants: UNRESTRICTED_PRINCIPAL.grants,
      isFromProxy: true,
    }
    const state = {
      version: asVersion(version),
      wallMs: REDIS_MODEL_FIXED_CLOCK_MS,
      undeclared: ANY_KEY,
      ...keyspace,
    }
    const { writes, reply } = this.#programRunner(
      { senderGrants: UNRESTRICTED_PRINCIPAL.grants, ...encodeProgram(requests, options) },
      state,
    )
    const answer = decodeProgramAnswer(reply)
    if (answer.type !== 'replies') throw new Error(`the model refuses ${commands[0]?.words.join(' ')}`)
    const texts = answer.replies.map((bytes) => Buffer.from(bytes).toString('latin1'))
    return { replies: texts.map((text) => readReply(text, 0)?.reply ?? text), writes }
  }

  /** Returns the DUMP payload of a string value. */
  dumpOf(value: string): string {
    const commands = [
      ['set', 'k', value],
      ['dump', 'k'],
    ].map((words) => ({
      words,
      modelWords: words,
      writes: true,
      keys: [asKey('k')],
      timesToLive: [],
    }))
    const { replies } = this.run(
      { commands, databasePrefix: '', protocol: 2 },
      { newest: () => null, newestFrom: () => [] },
    )
    return String(replies[1]).slice(1)
  }
}

const TIME_COMMANDS = ['ttl', 'pttl', 'expiretime', 'pexpiretime']
const RANDOM_ORDER_COMMANDS = ['spop', 'srandmember', 'hrandfield', 'zrandmember']

/** Formats the replies for comparison, without the parts that depend on a clock or on randomness. */
export function formatRepliesForComparison(
  commands: readonly DrawnRedisCommand[],
  replies: readonly RespReply[],
): string {
  const normalize = (reply: RespReply, i: number): RespReply => {
    const name = commands[i]?.words[0] ?? ''
    if (typeof reply === 'string') return TIME_COMMANDS.includes(name) && /^:\d/.test(reply) ? ':some' : reply
    return RANDOM_ORDER_COMMANDS.includes(name) ? [...reply].sort() : reply
  }
  return JSON.stringify(replies.map(normalize))
}
