/**
 * Measures what a Lua script costs the head of a chain by itself: the CPU time of a rate limiter's
 * script, and that of the same commands without a script.
 *
 *     npm run bench script
 */

import type { ProgramStoreView } from '../../chain/extensions/programs/programs.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import { asMillis, asSeq, type Key } from '../../protocol/ids.ts'
import { RedisProgram } from '../../redis/programs/program.ts'
import { lookUpCommand } from '../../redis/registry.ts'
import { RespRequestArguments } from '../../redis/resp/request-reader.ts'
import { programServices, runProgram } from '../support/program-host.ts'

const PROGRAMS = 200_000
const SCRIPT = `local count = redis.call('INCR', KEYS[1])
  if redis.call('PTTL', KEYS[1]) < 0 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
  return count`

const stored = new Map<Key, VersionedValue>()

function run(requests: readonly (readonly string[])[], seq: number): void {
  const state: ProgramStoreView = {
    newest: (key) => stored.get(key) ?? null,
    newestFrom: () => [],
    seq: asSeq(seq),
    wallMs: asMillis(Date.now()),
  }
  const given = requests.map((words) => {
    const args = RespRequestArguments.of(words)
    return { command: lookUpCommand(args), args }
  })
  for (const write of runProgram(
    new RedisProgram(given, { protocol: 2, principal: null, listener: { programServices, proxies: false } }),
    state,
  ).writes) {
    if (write.type === 'delete') stored.delete(write.key)
    else if (write.expiry.type === 'set')
      stored.set(write.key, {
        value: write.value,
        version: state.seq,
        expiresAtWallMs: write.expiry.atWallMs,
      })
  }
}

/** @returns the CPU time per program, in microseconds. */
function costOf(requests: readonly (readonly string[])[]): number {
  for (let i = 1; i <= PROGRAMS / 10; i++) run(requests, i)
  const begun = process.cpuUsage()
  for (let i = 1; i <= PROGRAMS; i++) run(requests, i)
  return process.cpuUsage(begun).user / PROGRAMS
}

const [EVAL, PLAIN] = [
  [['EVAL', SCRIPT, '1', 'key', '60000']],
  [
    ['INCR', 'key'],
    ['PTTL', 'key'],
  ],
]
for (let round = 1; round <= 3; round++) {
  const [script, plain] = [costOf(EVAL), costOf(PLAIN)]
  console.log(
    `script ${script.toFixed(1)} us, its commands ${plain.toFixed(1)} us, own cost ${(script - plain).toFixed(1)} us`,
  )
}
