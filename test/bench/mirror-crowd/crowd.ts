/** Measures what a crowd of mirrors costs three nodes, and its writers. `holders.ts` holds the mirrors. */
import { fork } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { constants, setPriority } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type View } from '../../../client/index.ts'
import { asKey } from '../../../protocol/ids.ts'
import type { LocalNodes } from '../../../server/node/local/local-nodes.ts'
import { medianOrZero } from '../../../workbench/compare/statistics.ts'
import { cpuUsOf } from '../slices.ts'
import type { Commands } from './holders.ts'
import type { LightCluster } from './light-mirror.ts'

const PREFIX = asKey('crowd:')
const KEY_COUNT = 100
const REAL_MIRRORS = 5
/** A mirror has three connections, and many systems allow a process only some thousands. */
const LIGHT_MIRRORS_PER_PROCESS = 2_500
const PHASE_MS = 20_000
/** The writes a second in each phase. */
const WRITE_RATES = [0, 0.2, 5]
const SETTLE_MS = 6_000
const RECOVERY_SECONDS_MAX = 120

class Holders {
  readonly child
  readonly #replies = new EventEmitter().setMaxListeners(0)
  #callCount = 0

  constructor() {
    this.child = fork(join(import.meta.dirname, 'holders.js'), [`${KEY_COUNT}`])
    // Real mirrors run on other machines, so these must not take CPU time that the head needs.
    if (this.child.pid !== undefined) setPriority(this.child.pid, constants.priority.PRIORITY_BELOW_NORMAL)
    this.child.on('message', ({ id, result }: { id: number; result: unknown }) =>
      this.#replies.emit(`${id}`, result),
    )
    this.child.on(
      'exit',
      (code) => code === null || this.#replies.emit('error', new Error('a process of holders has failed')),
    )
  }

  async call<Name extends keyof Commands>(
    name: Name,
    argument: Parameters<Commands[Name]>[0],
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    const id = this.#callCount++
    this.child.send({ id, name, argument })
    return (await once(this.#replies, `${id}`))[0]
  }
}

class Crowd {
  readonly light: Holders[] = []
  readonly real = new Holders()
  /** One real mirror, whose process will be killed. */
  readonly doomed = new Holders()
  staleCount = 0
  checkedCount = 0
  readonly #view: View<number>
  #writeCount = 0

  constructor(view: View<number>) {
    this.#view = view
  }

  /** Writes the next key, and then checks it in the real mirrors. @returns the time of the write. */
  async write(): Promise<number> {
    const value = ++this.#writeCount
    const key = `${value % KEY_COUNT}`
    const beganMs = performance.now()
    await this.#view.put(key, value)
    const ms = performance.now() - beganMs
    const staleCount = await this.real.call('countStale', { key, value })
    this.staleCount += staleCount
    this.checkedCount += REAL_MIRRORS
    return ms
  }

  /** Returns the shares of the calls since the last time that were answered from memory. */
  async takeLocalShares() {
    const tallies = await Promise.all([this.real, ...this.light].map((one) => one.call('takeTally', null)))
    const shareOf = (call: 'get' | 'sync') =>
      sum(tallies.map((tally) => tally[call].local)) / sum(tallies.map((tally) => tally[call].all))
    return { get: shareOf('get'), sync: shareOf('sync'), failed: sum(tallies.map(({ failed }) => failed)) }
  }

  kill(): void {
    for (const { child } of [this.real, this.doomed, ...this.light]) child.kill('SIGKILL')
  }
}

const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0)
const percent = (share: number) => `${(100 * share).toFixed(1)} %`

/** Runs `work`, and returns the share of a core that each member has used meanwhile, the head first. */
async function cpuSharesDuring(cluster: LocalNodes, work: () => Promise<unknown>): Promise<number[]> {
  const pids = (await cluster.members()).map(({ pid }) => pid ?? 0)
  const [beganMs, before] = [performance.now(), pids.map(cpuUsOf)]
  await work()
  return pids.map((pid, i) => (cpuUsOf(pid) - (before[i] ?? 0)) / 1000 / (performance.now() - beganMs))
}

/** Writes at a fixed rate for one phase. */
async function runPhase(cluster: LocalNodes, crowd: Crowd, rate: number) {
  const writeLater = (_: unknown, i: number) => sleep((1000 * i) / rate).then(() => crowd.write())
  const writes = Promise.all(Array.from({ length: (rate * PHASE_MS) / 1000 }, writeLater))
  const shares = await cpuSharesDuring(cluster, () => sleep(PHASE_MS))
  return { shares, times: await writes }
}

async function measurePhases(
  cluster: LocalNodes,
  crowd: Crowd,
  count: number,
  idleShare: number,
): Promise<void> {
  for (const rate of WRITE_RATES) {
    await sleep(SETTLE_MS)
    await crowd.takeLocalShares()
    const { shares, times } = await runPhase(cluster, crowd, rate)
    const local = await crowd.takeLocalShares()
    const [head = 0] = shares
    console.log(`${rate} writes a second`)
    console.log(`  CPU: the head ${percent(head)} of a core, all servers ${percent(sum(shares))}`)
    console.log(
      `  the head's CPU time for each mirror: ${((1000 * (head - idleShare)) / count).toFixed(3)} ms a second`,
    )
    console.log(
      `  local: get ${percent(local.get)}, sync ${percent(local.sync)}; ${local.failed} reads failed`,
    )
    if (rate > 0)
      console.log(
        `  a write takes ${medianOrZero(times).toFixed(0)} ms, and at most ${Math.max(...times).toFixed(0)} ms`,
      )
  }
}

async function measureFaults(cluster: LocalNodes, crowd: Crowd): Promise<void> {
  await sleep(SETTLE_MS)
  crowd.doomed.child.kill('SIGKILL')
  console.log(`a write beside a dead mirror takes ${(await crowd.write()).toFixed(0)} ms`)
  await sleep(SETTLE_MS)
  const [head] = await cluster.members()
  const beganMs = performance.now()
  await head?.kill()
  console.log(`after the head is killed, a write takes ${(await crowd.write()).toFixed(0)} ms`)
  for (let second = 0; second < RECOVERY_SECONDS_MAX; second++) {
    await crowd.takeLocalShares()
    await sleep(1000)
    if ((await crowd.takeLocalShares()).get < 0.95) continue
    return console.log(
      `  95 % of the gets are local again after ${((performance.now() - beganMs) / 1000).toFixed(1)} s`,
    )
  }
  throw new Error('the mirrors have not got their leases back')
}

async function describeCluster(cluster: LocalNodes): Promise<LightCluster> {
  const nodes = await cluster.members()
  const addresses = nodes.map(({ name, options }) => [name, { host: options.host, port: options.ports.port }])
  return {
    store: cluster.connectOptions,
    prefix: PREFIX,
    addresses: Object.fromEntries(addresses),
    members: nodes.map(({ name }) => name),
    epoch: (await cluster.chain())?.epoch ?? 0,
  }
}

/** @throws if a real mirror has shown a stale value, or the chain has changed before the failover. */
export async function measureCrowd(cluster: LocalNodes, count: number): Promise<void> {
  const store = cluster.connectOptions
  const client = await connect({ ...store, timeoutMs: 60_000 })
  const crowd = new Crowd(client.view<number>(PREFIX))
  try {
    for (let key = 0; key < KEY_COUNT; key++) await client.put(PREFIX + key, '0')
    const described = await describeCluster(cluster)
    await crowd.real.call('openReal', { cluster: described, count: REAL_MIRRORS })
    await crowd.doomed.call('openReal', { cluster: described, count: 1 })
    await sleep(SETTLE_MS)
    const [idleShare = 0] = await cpuSharesDuring(cluster, () => sleep(SETTLE_MS))
    const beganMs = performance.now()
    for (let left = count - REAL_MIRRORS - 1; left > 0; left -= LIGHT_MIRRORS_PER_PROCESS) {
      const holders = new Holders()
      crowd.light.push(holders)
      await holders.call('connectLight', {
        cluster: described,
        count: Math.min(LIGHT_MIRRORS_PER_PROCESS, left),
      })
    }
    console.log(
      `${count} mirrors have logged in within ${((performance.now() - beganMs) / 1000).toFixed(0)} s`,
    )
    await Promise.all(crowd.light.map((holders) => holders.call('openLight', null)))
    await sleep(SETTLE_MS)
    await measurePhases(cluster, crowd, count, idleShare)
    const isWhole = (await cluster.chain())?.epoch === described.epoch
    console.log(isWhole ? 'the chain has stayed as it was' : 'THE CHAIN HAS CHANGED')
    await measureFaults(cluster, crowd)
    console.log(`${crowd.staleCount} of ${crowd.checkedCount} reads after a write were stale`)
    if (crowd.staleCount > 0 || !isWhole) throw new Error('the crowd was not served as promised')
  } finally {
    crowd.kill()
    await client.close()
  }
}
