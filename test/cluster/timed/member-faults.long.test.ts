/**
 * One member of a chain dies, is slow, hangs or is cut off, on real processes with default settings and under
 * load. The right member must leave, and no other. The times depend on the machine, so they are only printed.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect, test } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { DEFAULT_SERVER_SILENCE_TIMEOUT_MS } from '../../../protocol/cluster.ts'
import type { LocalCluster } from '../../../server/node/local/local-cluster.ts'
import { formatMarkdownTable } from '../../../workbench/compare/report/markdown-table.ts'
import {
  memberAt,
  membersOf,
  ms,
  type Position,
  type TestCluster,
  until,
  withCluster,
} from '../../support/cluster.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { FOR_EVER_MS, MemberFaults } from '../../support/member-faults.ts'
import { followChain, SESSION_TIMEOUT_MS } from './follow-chain.ts'

interface Scene {
  readonly cluster: LocalCluster
  readonly faults: MemberFaults
  /** The member that must leave. */
  readonly victim: string
  /** The members before the fault, head first. */
  readonly members: readonly string[]
  /** The coordinators' leader before the fault. */
  readonly leader: string
}

interface Row {
  readonly name: string
  /** The length of the chain. There is always one spare. Default: 3. */
  readonly length?: number
  /** Default: all three. */
  readonly positions?: readonly Position[]
  inject(scene: Scene): unknown
  /** A further check, after the victim has left and while the fault lasts. */
  check?(scene: Scene): Promise<void>
}

const othersOf = ({ cluster, victim }: Scene) =>
  cluster.servers.map(({ name }) => name).filter((name) => name !== victim)

const ROWS: readonly Row[] = [
  { name: 'killed', inject: ({ cluster, victim }) => cluster.process(victim).kill() },
  { name: 'frozen', inject: ({ cluster, faults, victim }) => faults.freeze(cluster.process(victim)) },
  {
    name: 'killed with the leader',
    inject: ({ cluster, victim, leader }) =>
      Promise.all([cluster.process(victim).kill(), cluster.process(leader).kill()]),
  },
  {
    name: 'runs 10 ms of 200',
    inject: ({ cluster, faults, victim }) =>
      faults.throttle(cluster.process(victim), { runMs: 10, everyMs: 200 }),
  },
  { name: 'slow syncs', inject: ({ faults, victim }) => faults.slowSyncs(victim, 200) },
  {
    name: 'slow links',
    inject: (scene) => scene.faults.slowLinks(scene.cluster, scene.victim, othersOf(scene), 100),
  },
  {
    name: 'hung disk',
    inject: ({ faults, victim }) => faults.slowSyncs(victim, FOR_EVER_MS),
    check: ({ cluster, victim }) =>
      until(`${victim} answers 503`, async () => (await readiness(cluster, victim)) === 503, 10_000),
  },
  {
    name: 'cut off',
    inject: (scene) => scene.faults.slowLinks(scene.cluster, scene.victim, othersOf(scene), FOR_EVER_MS),
  },
  {
    // The spare reaches both members, so the successor leaves.
    name: 'chain of two is cut',
    length: 2,
    positions: ['tail'],
    inject: ({ cluster, faults, victim, members }) =>
      faults.slowLinks(cluster, victim, members.slice(0, 1), FOR_EVER_MS),
  },
]

const WARM_UP_MS = 1500
/** Rates of writes are counted over this time. */
const WINDOW_MS = 1000
const FIFTH_SECOND_MS = 4000
const PATIENCE_MS = 30_000

async function readiness(cluster: LocalCluster, server: string): Promise<number | null> {
  const url = `http://127.0.0.1:${cluster.httpPort(server)}/readyz`
  const response = await fetch(url, { signal: AbortSignal.timeout(1000) }).catch(() => null)
  return response?.status ?? null
}

const stays = ({ members }: ChainConfig, name: string) =>
  members.some(({ server, serving, leaving }) => server === name && serving && !leaving)

interface Moments {
  readonly faultMs: number
  readonly droppedMs: number
  readonly endMs: number
}

/** Returns the printed figures of a row, from the times at which writes were acknowledged. */
function figuresOf(writtenAtMs: readonly number[], moments: Moments): string[] {
  const { faultMs, droppedMs, endMs } = moments
  const rate = (fromMs: number, toMs: number) =>
    writtenAtMs.filter((atMs) => atMs > fromMs && atMs <= toMs).length / (toMs - fromMs)
  const usual = rate(faultMs - WINDOW_MS, faultMs)
  const times = [faultMs, ...writtenAtMs.filter((atMs) => atMs > faultMs && atMs < endMs), endMs]
  const withoutWriteMs = times.reduce((most, atMs, i) => Math.max(most, atMs - (times[i - 1] ?? atMs)), 0)
  // A fault needs a moment to take hold, so the first second after it may still have many writes.
  let quickMs = Math.max(faultMs + WINDOW_MS, droppedMs)
  while (quickMs < endMs && rate(quickMs - WINDOW_MS, quickMs) < 0.6 * usual) quickMs += 50
  return [
    ms(droppedMs - faultMs),
    ms(withoutWriteMs),
    quickMs < endMs ? ms(quickMs - faultMs) : 'not seen',
    `${Math.round((100 * rate(faultMs + FIFTH_SECOND_MS, endMs)) / usual)} %`,
  ]
}

async function runRow(row: Row, position: Position, test: TestCluster, faults: MemberFaults) {
  const { cluster } = test
  const seen = followChain(test)
  const load = await ClusterLoad.start(test)
  try {
    await sleep(WARM_UP_MS)
    const victim = await memberAt(cluster, position)
    const members = await membersOf(cluster)
    const leader = (await cluster.leader()) ?? expect.fail('the coordinators have no leader')
    const scene = { cluster, faults, victim, members, leader }
    await sleep(WINDOW_MS)
    const faultMs = performance.now()
    await row.inject(scene)
    const since = () => seen.filter(({ atMs }) => atMs > faultMs)
    const dropped = () => since().find(({ config }) => config.members.every((one) => one.server !== victim))
    await until(`${victim} is dropped`, () => dropped() !== undefined, PATIENCE_MS)
    const spare = othersOf(scene).find((name) => !members.includes(name)) ?? ''
    await until(`${spare} serves`, () => since().some(({ config }) => stays(config, spare)), PATIENCE_MS)
    await load.progress()
    await sleep(Math.max(WINDOW_MS, faultMs + FIFTH_SECOND_MS + 2 * WINDOW_MS - performance.now()))
    const droppedMs = dropped()?.atMs ?? Number.NaN
    const figures = figuresOf(load.writtenAtMs, { faultMs, droppedMs, endMs: performance.now() })
    await row.check?.(scene)
    // The victim comes back while the load runs. It must not answer reads from its old data.
    faults.heal()
    await sleep(WINDOW_MS / 2)
    const left = members.filter((name) => since().some(({ config }) => !stays(config, name)))
    expect(left, 'the members that left').toEqual([victim])
    await cluster.untilWhole()
    await load.verify()
    return [...figures, `${load.errors.length}`]
  } finally {
    await load.stop()
  }
}

describe('one member', () => {
  const table: string[][] = []
  afterAll(() => {
    const head = ['dropped after', 'no write for', 'a second with 60 % of the writes by']
    console.log(
      formatMarkdownTable(['', ...head, 'writes from the fifth second on', 'failed requests'], table),
    )
  })

  for (const row of ROWS) {
    const { length = 3, positions = ['head', 'middle', 'tail'] } = row
    test.each(positions)(`${row.name}: %s`, async (position) => {
      const faults = new MemberFaults()
      const shape = {
        servers: length + 1,
        replication: length,
        sessionTimeoutMs: SESSION_TIMEOUT_MS,
        silenceMs: DEFAULT_SERVER_SILENCE_TIMEOUT_MS,
      }
      await withCluster({ ...shape, env: faults.env }, async (test) => {
        table.push([`${row.name}: ${position}`, ...(await runRow(row, position, test, faults))])
      }).finally(() => faults.close())
    })
  }
})
