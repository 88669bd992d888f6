/** Runs ten instances of docs/examples/permissions.mjs on three nodes with TLS and logins, and kills them. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { STORY_TIMEOUT_MS } from '../support/cluster.ts'
import { addressOf, clientOf, useNodes } from '../support/nodes.ts'
import { NODE_NAMES, ThreeNodes } from '../support/three-nodes.ts'

useNodes()

const SERVICE = join(import.meta.dirname, '../../docs/examples/permissions.mjs')
const PASSWORD = 'a-password-for-the-checks'
const USERS = 1000
const PATIENCE = { timeout: STORY_TIMEOUT_MS }

const urlOf = (user: string) => `catenarys://${user}:${PASSWORD}@${NODE_NAMES.map(addressOf).join(',')}`

interface Instance {
  readonly child: ChildProcess
  readonly port: number
  /** The counts of its mirror when they were last added to the totals. */
  stats: { hits: number; misses: number }
}

/** Starts the example, and again if it gives up connecting on a busy machine, as a supervisor would. */
async function startInstance(triesLeft = 5): Promise<Instance> {
  const env = { CATENARY_URL: urlOf('checker'), PORT: '0' }
  const child = spawn(process.execPath, [SERVICE], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const [line] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')])
  if (child.exitCode !== null && triesLeft > 1) return startInstance(triesLeft - 1)
  expect(String(line)).toContain('listening')
  return { child, port: Number(/\d+/.exec(String(line))?.[0]), stats: { hits: 0, misses: 0 } }
}

async function ask<Body>({ port }: Instance, path: string): Promise<Body> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`)
  if (response.status === 503) throw new Error(await response.text())
  return (await response.json()) as Body
}

test('the example has fewer than 60 lines', () => {
  expect(readFileSync(SERVICE, 'utf8').split('\n').length).toBeLessThan(60)
})

test('no check is stale or fails, while instances and the head are killed', PATIENCE, async () => {
  const nodes = await ThreeNodes.start()
  await nodes.addUser('checker', PASSWORD, ['read+cache:role:'])
  const roles = (await clientOf(NODE_NAMES)).view<{ may: string[]; change: number }>('role:')
  /** The newest acknowledged change of each user. */
  const acknowledged = new Array<number>(USERS).fill(0)
  await Promise.all(acknowledged.map((_, user) => roles.put(`${user}`, { may: [], change: 0 })))
  // Each waits for the one before. On a busy machine, ten logins at once outlast the example's timeout.
  const instances: Instance[] = []
  while (instances.length < 10) instances.push(await startInstance())

  // One more instance checks each user at the moment when a change of it is acknowledged. That read is the
  // most likely to be stale. It often finds its key still dirty, so it does not count for the share from
  // memory.
  const racer = await startInstance()

  const wrong: string[] = []
  const counts = { checks: 0, writes: 0, hits: 0, misses: 0 }
  let isRunning = true
  async function check(instance: Instance, user: number): Promise<void> {
    const least = acknowledged[user] ?? 0
    try {
      const { role } = await ask<{ role: { change: number } }>(instance, `/check?user=${user}&action=edit`)
      if (role.change < least) wrong.push(`user ${user}: change ${role.change} after ${least}`)
      counts.checks++
    } catch (error) {
      if (!instance.child.killed) wrong.push(`a living instance has failed: ${error}`)
    }
  }
  // The strides 7 and 13 have no common factor with `USERS`, so they cycle through all users.
  const writing = (async () => {
    for (let change = 1; isRunning; change++, await sleep(20)) {
      const user = (change * 7) % USERS
      await roles.put(`${user}`, { may: change % 2 === 0 ? ['edit'] : [], change })
      acknowledged[user] = change
      counts.writes++
      await check(racer, user)
    }
  })()
  const checking = instances.map(async (_, i) => {
    for (let n = i; isRunning; n += 13, await sleep(20)) await check(instances[i] as Instance, n % USERS)
  })
  async function takeStats(isCounted: boolean): Promise<void> {
    for (const instance of instances) {
      const stats = await ask<Instance['stats']>(instance, '/stats')
      if (isCounted)
        for (const name of ['hits', 'misses'] as const) counts[name] += stats[name] - instance.stats[name]
      instance.stats = stats
    }
  }

  await takeStats(false)
  for (let round = 0; round < 7; round++) {
    const tenSeconds = sleep(10_000)
    const isFailover = round === 3
    if (isFailover) await (await nodes.members())[0]?.kill()
    instances[round]?.child.kill('SIGKILL')
    instances[round] = await startInstance()
    await tenSeconds
    await takeStats(!isFailover)
  }
  isRunning = false
  await Promise.all([writing, ...checking])

  console.log(JSON.stringify(counts))
  expect(wrong).toEqual([])
  expect(counts.writes).toBeGreaterThan(100)
  expect(counts.hits / (counts.hits + counts.misses)).toBeGreaterThanOrEqual(0.99)
})

test(
  'a mirror follows slot moves and a new head, beside a Redis writer and a frozen mirror',
  PATIENCE,
  async () => {
    const nodes = await ThreeNodes.start()
    await nodes.addUser('checker', PASSWORD, ['read+cache:role:'])
    const admin = await clientOf(NODE_NAMES)
    const expected = new Map(Array.from({ length: 200 }, (_, user) => [`${user}`, 0]))
    await Promise.all([...expected.keys()].map((user) => admin.put(`role:${user}`, '0')))
    const client = await connect(urlOf('checker'), { timeoutMs: 60_000 })
    onTestFinished(() => client.close())
    const mirror = await client.view<number>('role:').mirror()
    const valuesFromEvents = new Map(await mirror.entries())
    // The value -1 marks a deletion. No key is deleted here, so it must never appear.
    mirror.on('change', ({ key, value }) => valuesFromEvents.set(key, value ?? -1))
    const redis = await nodes.connect('a')
    const frozen = await startInstance()

    let isRunning = true
    const writing = (async () => {
      for (let change = 1; isRunning; change++) {
        const user = `${change % expected.size}`
        if (change % 2 === 0) await admin.put(`role:${user}`, `${change}`)
        else expect(await redis.ask('SET', `role:${user}`, `${change}`)).toBe('+OK\r\n')
        expected.set(user, change)
        expect(await mirror.get(user)).toBe(change)
        if (change % 5 === 0) expect(new Map(await mirror.entries())).toEqual(expected)
        expect([...valuesFromEvents.values()]).not.toContain(-1)
      }
    })()
    const steps = [
      'scale --chains 2 --wait',
      'chain move-head c0 --to n2',
      'slots move 0-4095 --to c1 --wait',
      'scale --chains 1 --wait',
    ]
    try {
      for (const step of steps) {
        frozen.child.kill('SIGSTOP')
        await Promise.race([writing, nodes.command(...step.split(' '))])
        frozen.child.kill('SIGCONT')
        const hits = mirror.stats.hits
        await expect
          .poll(() => mirror.get('absent').then(() => mirror.stats.hits), PATIENCE)
          .toBeGreaterThan(hits)
      }
    } finally {
      isRunning = false
    }
    await writing
    await expect.poll(() => valuesFromEvents).toEqual(expected)
    const frozenHits = () =>
      ask(frozen, '/check?user=absent&action=edit').then(() => ask<Instance['stats']>(frozen, '/stats'))
    await expect.poll(async () => (await frozenHits()).hits, PATIENCE).toBeGreaterThan(0)
  },
)

test('a reader needs the grant read+cache, and its mirror ends with that grant', PATIENCE, async () => {
  const nodes = await ThreeNodes.start()
  await nodes.addUser('reader', PASSWORD, ['read:role:'])
  const client = await connect(urlOf('reader'), { cache: true })
  onTestFinished(() => client.close())
  const refusal = { code: 'FORBIDDEN', message: expect.stringContaining('read+cache:role:') }
  await expect(client.view('role:').mirror()).rejects.toMatchObject(refusal)
  const stats = () => client.get('role:ann').then(() => client.cacheStats)
  await expect.poll(stats).toMatchObject({ hits: 0, refusal: expect.stringContaining('read+cache') })

  await nodes.command('user', 'grant', 'reader', 'read+cache:role:')
  expect(await nodes.command('user', 'list')).toContain('read:role:, read+cache:role:')
  await expect.poll(async () => (await stats()).hits, PATIENCE).toBeGreaterThan(0)
  const mirror = await client.view('role:').mirror()
  const closed = once(mirror, 'close')
  await nodes.command('user', 'revoke', 'reader', 'read+cache:role:')
  expect(await closed).toMatchObject([refusal])
})
