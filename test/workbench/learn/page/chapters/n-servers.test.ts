/** The experiment "N servers, N times the performance?" of docs/learning/guide/zookeeper-in-depth.md. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../../../../client/coordinator/api.ts'
import { ANY_VERSION } from '../../../../../protocol/zookeeper/ops.ts'
import { Ensemble } from '../../../sim/ensemble.ts'

const REQUEST_COUNT = 60
const ENSEMBLE_SIZES = [1, 3, 5]
const GUIDE_PATH = join(import.meta.dirname, '../../../../../docs/learning/guide/zookeeper-in-depth.md')

/**
 * Sends the requests one at a time, round-robin to all coordinators. Counts the replies that each coordinator
 * gives, the writes that each has applied, and the copies of writes that the leader sends.
 */
async function measureWork(size: number, call: (client: CoordinatorClient) => Promise<unknown>) {
  const seed = 1
  const ensemble = new Ensemble(seed, { size, verbose: true })
  const leader = await ensemble.elected()
  const sessions = ensemble.members.map((name, i) =>
    ensemble.session(`client-${i + 1}`, { at: [name], timeoutMs: 30_000 }),
  )
  await sessions[0]?.ask((client) => client.create('/x', 'old'))
  for (const session of sessions) await session.ask((client) => client.sync())
  const members = ensemble.members.flatMap((name) => ensemble.at(name).member ?? [])
  const before = members.map((member) => ({
    member,
    replies: member.listener.traffic.sent,
    index: member.applied.lastIndex,
  }))
  ensemble.lines.length = 0 // clears the trace, which has a line for each message
  for (let sent = 0; sent < REQUEST_COUNT; sent++) await sessions[sent % size]?.ask(call)
  await ensemble.runForSeconds(0.3) // lets the followers apply the last write
  expect(ensemble.bugs).toEqual([])
  const fromLeader = ensemble.lines.filter((line) => line.includes(` hears ${leader}: `)).join('\n')
  // Gives one number if all coordinators have done the same work, and otherwise a text like `20 or 21`.
  const perCoordinator = (work: (start: (typeof before)[number]) => number) =>
    [...new Set(before.map(work))].join(' or ')
  return {
    replies: perCoordinator(({ member, replies }) => member.listener.traffic.sent - replies),
    applied: perCoordinator(({ member, index }) => member.applied.lastIndex - index),
    // In the trace, `+3` after an append-entries message means that it carries three entries.
    copies: [...fromLeader.matchAll(/append-entries\/\d+ \+(\d+)/g)].reduce(
      (sum, [, n]) => sum + Number(n),
      0,
    ),
  }
}

test.each([
  ['reads', (client: CoordinatorClient) => client.getData('/x')],
  ['writes', (client: CoordinatorClient) => client.setData('/x', 'new', ANY_VERSION)],
] as const)('the guide states the work that %s cause at 1, 3 and 5 coordinators', async (kind, call) => {
  const rows: string[] = []
  for (const size of ENSEMBLE_SIZES) {
    const { replies, applied, copies } = await measureWork(size, call)
    rows.push(`| ${REQUEST_COUNT} ${kind} | ${size} | ${replies} | ${applied} | ${copies} |`)
  }
  const lines = readFileSync(GUIDE_PATH, 'utf8').split('\n')
  expect(rows).toEqual(lines.filter((line) => line.startsWith(`| ${REQUEST_COUNT} ${kind} |`)))
})
