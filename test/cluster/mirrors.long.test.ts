/**
 * Tests mirrors on three nodes with TLS and logins: through kills, reconfigurations and changes of grants.
 *
 * An *instance* is a process of docs/examples/permissions.mjs. It mirrors the keys `role:*`, and answers
 * permission checks over HTTP. A *hit* is a read that a mirror answers from its memory.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { STORY_TIMEOUT_MS } from '../support/cluster.ts'
import { addressOf, clientOf, useNodes } from '../support/nodes.ts'
import { NODE_NAMES, ThreeNodes } from '../support/three-nodes.ts'

useNodes()

const SERVICE = join(import.meta.dirname, '../../docs/examples/permissions.mjs')
const SERVICE_GRANTS = ['read+cache:role:', 'read+cache:flags/', 'write:hits:', 'write:jobs/']
const PASSWORD = 'a-password-for-the-checks'
const USER_COUNT = 1000
const INSTANCE_COUNT = 10
const PAUSE_MS = 20
const ROUND_COUNT = 7
const ROUND_MS = 10_000
const FAILOVER_ROUND = 3
// The strides have no common factor with `USER_COUNT`, so they cycle through all users.
const WRITE_STRIDE = 7
const CHECK_STRIDE = 13
const LONG_TIMEOUT = { timeout: STORY_TIMEOUT_MS }

const urlOf = (user: string) => `catenarys://${user}:${PASSWORD}@${NODE_NAMES.map(addressOf).join(',')}`

interface Role {
  may: string[]
  /** The number of the change that wrote this role. Later changes have higher numbers. */
  change: number
}

interface MirrorStats {
  hits: number
  misses: number
}

interface Instance {
  readonly child: ChildProcess
  readonly port: number
  /** The counts of its mirror when they were last fetched. */
  stats: MirrorStats
}

async function startInstance(): Promise<Instance> {
  const env = { CATENARY_URL: urlOf('checker'), PORT: '0' }
  const child = spawn(process.execPath, [SERVICE], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const [line] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')])
  expect(String(line)).toContain('listening')
  return { child, port: Number(/\d+/.exec(String(line))?.[0]), stats: { hits: 0, misses: 0 } }
}

async function fetchJson<Body>({ port }: Instance, path: string): Promise<Body> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`)
  if (response.status === 503) throw new Error(await response.text())
  return (await response.json()) as Body
}

/** Returns the hits and misses of all instances since the previous call. */
async function statsSinceLastCall(instances: readonly Instance[]): Promise<MirrorStats> {
  const total = { hits: 0, misses: 0 }
  for (const instance of instances) {
    const stats = await fetchJson<MirrorStats>(instance, '/stats')
    total.hits += stats.hits - instance.stats.hits
    total.misses += stats.misses - instance.stats.misses
    instance.stats = stats
  }
  return total
}

async function createRoles(admin: Client): Promise<void> {
  const roles = admin.view<Role>('role:')
  await Promise.all(
    Array.from({ length: USER_COUNT }, (_, user) => roles.put(`${user}`, { may: [], change: 0 })),
  )
}

/**
 * Changes roles, and checks them at all `instances`, until it is stopped. The caller may replace instances.
 *
 * `racingInstance` checks each user as soon as a change is acknowledged, when a stale read is most likely.
 * It often finds the key still dirty, so it does not count for the hit rate.
 */
function startLoad(admin: Client, instances: readonly Instance[], racingInstance: Instance) {
  const roles = admin.view<Role>('role:')
  const acknowledgedChanges = new Map<number, number>()
  const problems: string[] = []
  const counts = { checks: 0, writes: 0 }
  let isRunning = true

  async function check(instance: Instance, user: number): Promise<void> {
    const acknowledged = acknowledgedChanges.get(user) ?? 0
    try {
      const { role } = await fetchJson<{ role: Role }>(instance, `/check?user=${user}&action=edit`)
      if (role.change < acknowledged)
        problems.push(`user ${user}: change ${role.change} after ${acknowledged}`)
      counts.checks++
    } catch (error) {
      if (!instance.child.killed) problems.push(`an instance that was not killed has failed: ${error}`)
    }
  }

  async function keepWriting(): Promise<void> {
    for (let change = 1; isRunning; change++) {
      const user = (change * WRITE_STRIDE) % USER_COUNT
      await roles.put(`${user}`, { may: change % 2 === 0 ? ['edit'] : [], change })
      acknowledgedChanges.set(user, change)
      counts.writes++
      await check(racingInstance, user)
      await sleep(PAUSE_MS)
    }
  }

  async function keepChecking(index: number): Promise<void> {
    for (let user = index; isRunning; user = (user + CHECK_STRIDE) % USER_COUNT) {
      await check(instances[index] as Instance, user)
      await sleep(PAUSE_MS)
    }
  }

  const loops = [keepWriting(), ...instances.map((_, index) => keepChecking(index))]
  return {
    async stop() {
      isRunning = false
      await Promise.all(loops)
      return { problems, ...counts }
    },
  }
}

/** Replaces one instance per round, and kills the head in one round. Sums the stats of the other rounds. */
async function killInRounds(nodes: ThreeNodes, instances: Instance[]): Promise<MirrorStats> {
  const total = { hits: 0, misses: 0 }
  await statsSinceLastCall(instances) // discards the counts from before the first round
  for (let round = 0; round < ROUND_COUNT; round++) {
    const roundEnded = sleep(ROUND_MS)
    if (round === FAILOVER_ROUND) {
      const [head] = await nodes.members()
      await head?.kill()
    }
    instances[round]?.child.kill('SIGKILL')
    instances[round] = await startInstance()
    await roundEnded

    const { hits, misses } = await statsSinceLastCall(instances)
    if (round === FAILOVER_ROUND) continue
    total.hits += hits
    total.misses += misses
  }
  return total
}

test('no permission check is stale or fails when instances and the head die', LONG_TIMEOUT, async () => {
  const nodes = await ThreeNodes.start()
  await nodes.addUser('checker', PASSWORD, SERVICE_GRANTS)
  const admin = await clientOf(NODE_NAMES)
  await createRoles(admin)
  // Start them one by one. On a busy machine, ten logins at once outlast the example's timeout.
  const instances: Instance[] = []
  while (instances.length < INSTANCE_COUNT) instances.push(await startInstance())
  const racingInstance = await startInstance() // it is never killed

  const load = startLoad(admin, instances, racingInstance)
  const { hits, misses } = await killInRounds(nodes, instances)
  const { problems, checks, writes } = await load.stop()

  console.log(JSON.stringify({ checks, writes, hits, misses }))
  expect(problems).toEqual([])
  expect(writes, 'the writer has made progress').toBeGreaterThan(100)
  expect(hits / (hits + misses), 'the share of checks that were answered from memory').toBeGreaterThanOrEqual(
    0.99,
  )
})

/** Makes one check at an instance, and returns how many checks it has answered from memory so far. */
async function hitsAfterCheck(instance: Instance): Promise<number> {
  await fetchJson(instance, '/check?user=absent&action=edit')
  return (await fetchJson<MirrorStats>(instance, '/stats')).hits
}

async function untilAnsweredFromMemory(instance: Instance): Promise<void> {
  const hits = await hitsAfterCheck(instance)
  await expect.poll(() => hitsAfterCheck(instance), LONG_TIMEOUT).toBeGreaterThan(hits)
}

const RECONFIGURATIONS = [
  'scale --chains 2 --wait',
  'chain move-head c0 --to n2',
  'slots move 0-4095 --to c1 --wait',
  'scale --chains 1 --wait',
]

test(
  'a mirror stays current through slot moves and a new head, while another mirror is frozen',
  LONG_TIMEOUT,
  async () => {
    const nodes = await ThreeNodes.start()
    await nodes.addUser('checker', PASSWORD, SERVICE_GRANTS)
    const admin = await clientOf(NODE_NAMES)
    // Maps each user to the number of its last change, which is also the value of its key.
    const expected = new Map(Array.from({ length: 200 }, (_, user) => [`${user}`, 0]))
    await Promise.all([...expected.keys()].map((user) => admin.put(`role:${user}`, '0')))

    const client = await connect(urlOf('checker'), { timeoutMs: 60_000 })
    onTestFinished(() => client.close())
    const mirror = await client.view<number>('role:').mirror()
    const valuesFromEvents = new Map<string, number | null>(await mirror.entries())
    mirror.on('change', ({ key, value }) => valuesFromEvents.set(key, value ?? null))
    const untilMirrorHits = async () => {
      const hits = mirror.stats.hits
      await expect
        .poll(() => mirror.get('absent').then(() => mirror.stats.hits), LONG_TIMEOUT)
        .toBeGreaterThan(hits)
    }

    const redis = await nodes.connect('a') // a Redis connection to the first node
    const frozen = await startInstance()

    // The native client and the Redis client write in turn. The mirror must show each write at once.
    let isRunning = true
    const writing = (async () => {
      for (let change = 1; isRunning; change++) {
        const user = `${change % expected.size}`
        if (change % 2 === 0) await admin.put(`role:${user}`, `${change}`)
        else expect(await redis.ask('SET', `role:${user}`, `${change}`)).toBe('+OK\r\n')
        expected.set(user, change)
        expect(await mirror.get(user)).toBe(change)
        if (change % 5 === 0) expect(new Map(await mirror.entries())).toEqual(expected)
        expect([...valuesFromEvents.values()], 'no event reports a deletion').not.toContain(null)
      }
    })()

    try {
      for (const step of RECONFIGURATIONS) {
        // The instance must be frozen while its mirror has a delegation, which it has only if it is read.
        await untilAnsweredFromMemory(frozen)
        frozen.child.kill('SIGSTOP')
        await Promise.race([writing, nodes.command(...step.split(' '))])
        frozen.child.kill('SIGCONT')
        await untilMirrorHits()
      }
    } finally {
      isRunning = false
    }
    await writing

    await expect.poll(() => valuesFromEvents).toEqual(expected)
    await untilAnsweredFromMemory(frozen)
  },
)

test(
  'a client may cache and mirror keys only while its user has the grant read+cache',
  LONG_TIMEOUT,
  async () => {
    const nodes = await ThreeNodes.start()
    await nodes.addUser('reader', PASSWORD, ['read:role:'])
    const client = await connect(urlOf('reader'), { cache: true })
    onTestFinished(() => client.close())

    // Without the grant, a mirror is refused and reads are not cached.
    const refusal = { code: 'FORBIDDEN', message: expect.stringContaining('read+cache:role:') }
    await expect(client.view('role:').mirror()).rejects.toMatchObject(refusal)
    const statsAfterRead = () => client.get('role:ann').then(() => client.cacheStats)
    await expect
      .poll(statsAfterRead)
      .toMatchObject({ hits: 0, refusal: expect.stringContaining('read+cache') })

    // The open client begins to cache when the user gets the grant.
    await nodes.command('user', 'grant', 'reader', 'read+cache:role:')
    expect(await nodes.command('user', 'list')).toContain('read:role:, read+cache:role:')
    await expect.poll(async () => (await statsAfterRead()).hits, LONG_TIMEOUT).toBeGreaterThan(0)

    // A mirror drops its copy when the grant is revoked.
    const mirror = await client.view('role:').mirror()
    await nodes.command('user', 'revoke', 'reader', 'read+cache:role:')
    await expect.poll(() => mirror.status, LONG_TIMEOUT).toMatchObject({ state: 'no-copy', error: refusal })
    await expect(mirror.sync({ ageMsMax: Infinity })).rejects.toMatchObject(refusal)
    expect(await mirror.get('ann'), 'the user may still read at the chain').toBeNull()

    // It loads a new copy when the grant is back.
    const reset = once(mirror, 'reset')
    await nodes.command('user', 'grant', 'reader', 'read+cache:role:')
    await reset
    await mirror.sync()
  },
)
