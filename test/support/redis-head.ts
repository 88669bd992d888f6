import type { ChainLimits } from '../../chain/limits.ts'
import { TOMBSTONE_KEY_PREFIX, TRIM_RECORD_KEY_PREFIX } from '../../protocol/collections.ts'
import type { Key } from '../../protocol/ids.ts'
import { decodeProgramAnswer, encodeProgram } from '../../protocol/programs.ts'
import { extractCommandKeys } from '../../server/redis/command.ts'
import { lookUpCommand } from '../../server/redis/registry.ts'
import { RespRequestArguments } from '../../server/redis/resp/request-reader.ts'
import { type RespReply, readReply } from '../../workbench/sim/redis/resp.ts'
import { LoneHead } from './lone-head.ts'
import { runProgram } from './program-host.ts'

/** The only member of a chain, which runs Redis commands. */
export class RedisHead extends LoneHead {
  readonly #answers: Uint8Array[]

  constructor(limits: Partial<ChainLimits> = {}, chain = 'c0') {
    const answers: Uint8Array[] = []
    super({
      chain,
      // Nothing commits between two calls of `send`, so no write may be held back.
      limits: { largeWriteBytes: Number.MAX_SAFE_INTEGER, ...limits },
      programRunner: (call, state) => {
        const outcome = runProgram(call, state)
        if (state.trimBudget === undefined) answers.push(outcome.reply)
        return outcome
      },
    })
    this.#answers = answers
  }

  /** Runs requests as one write. @returns their replies at once, although the write has not committed. */
  send(...requests: readonly (readonly string[])[]): unknown[] {
    const all = requests.map((words) => RespRequestArguments.of(words))
    const keys = [...new Set(all.flatMap((args) => extractCommandKeys(lookUpCommand(args), args)))]
    this.write(encodeProgram(all, { keys, protocol: 2, watched: new Map() }))
    const answer = decodeProgramAnswer(this.#answers.pop() ?? new Uint8Array())
    if (answer.type !== 'replies') throw new Error(`${requests[0]?.[0]} was refused`)
    return answer.replies.map((bytes) =>
      plain(readReply(Buffer.from(bytes).toString('latin1'), 0)?.reply ?? ''),
    )
  }

  keysIn(prefix: Key): Key[] {
    return this.store.scan({ prefix, after: null, limit: Number.MAX_SAFE_INTEGER }).map(({ key }) => key)
  }

  /** Commits all entries, and delivers ticks until no tombstone and no trim record is left, or 100 times. */
  finishBackgroundWork(): void {
    this.commit()
    for (
      let i = 0;
      i < 100 && this.keysIn(TOMBSTONE_KEY_PREFIX).length + this.keysIn(TRIM_RECORD_KEY_PREFIX).length > 0;
      i++
    )
      this.tick()
  }
}

function plain(reply: RespReply): unknown {
  if (typeof reply !== 'string') return reply.map(plain)
  if (reply === '_') return null
  return reply.startsWith(':') ? Number(reply.slice(1)) : reply.slice(1)
}
