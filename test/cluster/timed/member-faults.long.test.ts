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
import { memberAt, membersOf, ms, type Position, type TestCluster, until } from '../../support/cluster.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { FOR_EVER_MS, type MemberFaults, withMemberFaults } from '../../support/member-faults.ts'
import { followChain, SESSION_TIMEOUT_MS } from './follow-chain.ts'

interface FaultContext {
  readonly cluster: LocalCluster
  readonly faults: MemberFaults
  /** The member that must leave. */
  readonly victim: string
  /** The members before the fault, head first. */
  readonly members: readonly string[]
  /** The coordinators' leader before the fault. */
  readonly leader: string
}

interface FaultCase {
  readonly name: string
  /** The length of the chain. There is always one spare. Default: 3. */
  readonly length?: number
  /** The positions of the victim. Each gets its own test. Default: head, middle and tail. */
  readonly positions?: readonly Position[]
  inject(context: FaultContext): unknown
  /** A further check, after the victim has left and while the fault lasts. */
  check?(context: FaultContext): Promise<void>
}

const othersOf = ({ cluster, victim }: FaultContext) =>
  cluster.servers.map(({ name }) => name).filter((name) => name !== victim)

const SYNC_DELAY_MS = 200
const LINK_DELAY_MS = 100

const FAULT_CASES: readonly FaultCase[] = [
  { name: 'killed', inject: ({ cluster, victim }) => cluster.process(victim).kill() },
  { name: 'frozen', inject: ({ cluster, faults, victim }) => faults.freeze(cluster.process(victim)) },
  {
    name: 'killed with the leader of the coordinators',
    inject: ({ cluster, victim, leader }) =>
      Promise.all([cluster.process(victim).kill(), cluster.process(leader).kill()]),
  },
  {
    name: 'runs for only 10 ms of every 200 ms',
    inject: ({ cluster, faults, victim }) =>
      faults.throttle(cluster.process(victim), { runMs: 10, everyMs: 200 }),
  },
  { name: 'slow syncs', inject: ({ faults, victim }) => faults.slowSyncs(victim, SYNC_DELAY_MS) },
  {
    name: 'slow links',
    inject: (context) =>
      context.faults.slowLinks(context.cluster, context.victim, othersOf(context), LINK_DELAY_MS),
  },
  {
    name: 'hung disk',
    inject: ({ faults, victim }) => faults.slowSyncs(victim, FOR_EVER_MS),
    check: ({ cluster, victim }) =>
      until(`${victim} is not ready`, async () => (await readyzStatus(cluster, victim)) === 503, 10_000),
  },
  {
    name: 'cut off',
    inject: (context) =>
      context.faults.slowLinks(context.cluster, context.victim, othersOf(context), FOR_EVER_MS),
  },
  {
    // Only the link between the two members is cut. The spare reaches both, so its report blames neither.
    // In that case the tail leaves.
    name: 'chain of two is cut',
    length: 2,
    positions: ['tail'],
    inject: ({ cluster, faults, victim, members: [head = ''] }) =>
      faults.slowLinks(cluster, victim, [head], FOR_EVER_MS),
  },
]

const WARM_UP_MS = 1500
/** Rates of writes are counted over this time. */
const WINDOW_MS = 1000
/** The chain counts as recovered when it has this share of its usual rate of writes. */
const RECOVERED_SHARE = 0.6
const SEARCH_STEP_MS = 50
/** The final rate of writes is counted from this long after the fault. */
const FINAL_RATE_DELAY_MS = 4000
const REPAIR_TIMEOUT_MS = 30_000

async function readyzStatus(cluster: LocalCluster, server: string): Promise<number | null> {
  const url = `http://127.0.0.1:${cluster.httpPort(server)}/readyz`
  const response = await fetch(url, { signal: AbortSignal.timeout(1000) }).catch(() => null)
  return response?.status ?? null
}

const isServingIn = ({ members }: ChainConfig, name: string) =>
  members.some(({ server, serving, leaving }) => server === name && serving && !leaving)

/** The times at which the fault began, the victim was dropped, and the measurement ended. */
interface Moments {
  readonly faultMs: number
  readonly droppedMs: number
  readonly endMs: number
}

/** Returns the printed figures of a case, each under the heading of its column. */
function figuresOf(writtenAtMs: readonly number[], moments: Moments): Record<string, string> {
  const { faultMs, droppedMs, endMs } = moments
  const rate = (fromMs: number, toMs: number) =>
    writtenAtMs.filter((atMs) => atMs > fromMs && atMs <= toMs).length / (toMs - fromMs)
  const usualRate = rate(faultMs - WINDOW_MS, faultMs)

  const times = [faultMs, ...writtenAtMs.filter((atMs) => atMs > faultMs && atMs < endMs), endMs]
  const withoutWriteMs = times.reduce((most, atMs, i) => Math.max(most, atMs - (times[i - 1] ?? atMs)), 0)

  // A fault needs a moment to take effect, so the first second after it may still have many writes.
  let recoveredMs = Math.max(faultMs + WINDOW_MS, droppedMs)
  while (recoveredMs < endMs && rate(recoveredMs - WINDOW_MS, recoveredMs) < RECOVERED_SHARE * usualRate)
    recoveredMs += SEARCH_STEP_MS
  const finalRate = rate(faultMs + FINAL_RATE_DELAY_MS, endMs)
  return {
    'dropped after': ms(droppedMs - faultMs),
    'no write for': ms(withoutWriteMs),
    'recovered after': recoveredMs < endMs ? ms(recoveredMs - faultMs) : 'not seen',
    'final share of the usual writes': `${Math.round((100 * finalRate) / usualRate)} %`,
  }
}

/** Injects a fault under load, checks that only its victim leaves, and returns the figures of the case. */
async function runCase(faultCase: FaultCase, position: Position, testing: TestCluster, faults: MemberFaults) {
  const { cluster } = testing
  const configurations = followChain(testing)
  const load = await ClusterLoad.start(testing)
  try {
    await sleep(WARM_UP_MS)
    const victim = await memberAt(cluster, position)
    const members = await membersOf(cluster)
    const leader = (await cluster.leader()) ?? expect.fail('the coordinators have no leader')
    const context = { cluster, faults, victim, members, leader }
    // The usual rate of writes is measured in this window.
    await sleep(WINDOW_MS)

    const faultMs = performance.now()
    await faultCase.inject(context)
    const configsSinceFault = () => configurations.filter(({ atMs }) => atMs > faultMs)
    const findDrop = () =>
      configsSinceFault().find(({ config }) => config.members.every((one) => one.server !== victim))
    await until(`${victim} is dropped`, () => findDrop() !== undefined, REPAIR_TIMEOUT_MS)
    const spare = othersOf(context).find((name) => !members.includes(name)) ?? ''
    await until(
      `${spare} serves`,
      () => configsSinceFault().some(({ config }) => isServingIn(config, spare)),
      REPAIR_TIMEOUT_MS,
    )

    await load.progress()
    // The final rate of writes is measured during this wait.
    await sleep(Math.max(WINDOW_MS, faultMs + FINAL_RATE_DELAY_MS + 2 * WINDOW_MS - performance.now()))
    const droppedMs = findDrop()?.atMs ?? Number.NaN
    const figures = figuresOf(load.writtenAtMs, { faultMs, droppedMs, endMs: performance.now() })
    await faultCase.check?.(context)

    // The fault ends while the load runs. A victim that is alive must not answer reads from its old data.
    faults.heal()
    await sleep(WINDOW_MS / 2)
    const left = members.filter((name) =>
      configsSinceFault().some(({ config }) => !isServingIn(config, name)),
    )
    expect(left, 'the members that left').toEqual([victim])
    await cluster.untilWhole()
    await load.verify()
    return { ...figures, 'failed requests': `${load.errors.length}` }
  } finally {
    await load.stop()
  }
}

describe('only the faulty member leaves, and a spare replaces it', () => {
  const rows: Record<string, string>[] = []
  afterAll(() => {
    const cells = rows.map((row) => Object.values(row))
    console.log(formatMarkdownTable(Object.keys(rows[0] ?? {}), cells))
  })

  for (const faultCase of FAULT_CASES) {
    const { length = 3, positions = ['head', 'middle', 'tail'] } = faultCase
    test.each(positions)(`${faultCase.name}: %s`, async (position) => {
      const shape = {
        servers: length + 1,
        replication: length,
        sessionTimeoutMs: SESSION_TIMEOUT_MS,
        silenceMs: DEFAULT_SERVER_SILENCE_TIMEOUT_MS,
      }
      await withMemberFaults(shape, async (testing, faults) => {
        const figures = await runCase(faultCase, position, testing, faults)
        rows.push({ fault: `${faultCase.name}: ${position}`, ...figures })
      })
    })
  }
})
