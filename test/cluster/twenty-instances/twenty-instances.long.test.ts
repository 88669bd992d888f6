/**
 * Twenty instances of an application with OpenFeature and casbin (service.mjs) serve on three nodes with TLS
 * and logins, through one fault after another. All the while, traffic.ts changes their flags and permissions,
 * and checks every answer. The flags are stored below `flags/`, and the permissions below `rules/`.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import {
  type CommandError,
  type LocalNodes,
  startLocalNodes,
} from '../../../server/node/local/local-nodes.ts'
import { closeAfterTest, PROGRAM, REDUNDANT, root, useNodes } from '../../support/nodes.ts'
import { Instance } from './instance.ts'
import { flagWith, type Subject, type Target, Traffic } from './traffic.ts'

useNodes()

const INSTANCES = 20
/** A deployment starts this many instances at a time. */
const SURGE = 5
const LOGIN = { user: 'shop', password: 'a-password-for-the-shop' }
/** An instance keeps no copy of a prefix that is larger than this. */
const BYTES_MAX = 100_000
const SHORT_AGE_MS = 2000
const LONG_AGE_MS = 3_600_000
/**
 * The greatest age of a flag that an instance accepts. The instances take these in turn, and `undefined`
 * accepts no stale flag. The outage in `killAllNodes` outlasts the short age, but not the long one.
 */
const AGES_MS = [undefined, SHORT_AGE_MS, undefined, LONG_AGE_MS]
const WAIT_OPTIONS = { timeout: 120_000, interval: 200 }

let cluster: LocalNodes
let writer: Client
let traffic: Traffic
const instances: Instance[] = []

test('twenty instances survive five faults, and no answer is staler than configured', async () => {
  await startCluster()
  while (instances.length < INSTANCES) instances.push(...(await startInstances('old', instances.length)))
  await traffic.start()
  for (const instance of instances) traffic.add(instance)
  await untilAllServe()

  for (const fault of [deployWithoutClose, keepOneBusy, killTheHead, outgrowTheLimit, killAllNodes]) {
    await fault()
    await expectRecovery()
    console.log(`after ${fault.name}: ${JSON.stringify(traffic.counts)}`)
  }

  await expectStaleAnswersToBeNoticed()
})

/** Replaces each instance. The old one is drained and killed, so it may still hold delegations. */
async function deployWithoutClose(): Promise<void> {
  for (let first = 0; first < INSTANCES; first += SURGE) {
    const started = await startInstances('new', first)
    for (const instance of started) traffic.add(instance)
    for (const old of instances.splice(first, SURGE, ...started)) {
      await traffic.drain(old)
      await old.process.kill()
    }
  }
}

/** Keeps one instance so busy that it delays writes. It must report that, and so must `health` and `top`. */
async function keepOneBusy(): Promise<void> {
  const busy = instances[0] ?? expect.unreachable()
  await busy.ask('setBusy', true)
  await expect
    .poll(async () => (await busy.ask('status')).reason, WAIT_OPTIONS)
    .toContain('has repeatedly kept writes waiting')
  // `health` exits with a non-zero status when it has a warning.
  const health = () => cluster.command('health').catch((error: CommandError) => error.output)
  await expect.poll(health, WAIT_OPTIONS).toContain(`the client ${busy.name} `)
  // `top` lists the holders of delegations. The one that has delayed writes most comes first.
  const worstHolder = async () => JSON.parse(await cluster.command('top', '--json')).holders[0]
  await expect.poll(worstHolder, WAIT_OPTIONS).toMatchObject({
    client: { name: busy.name, user: LOGIN.user },
    prefixes: expect.arrayContaining(['flags/', 'rules/']),
  })
  await untilAllServe(['flags'])
  await busy.ask('setBusy', false)
}

async function killTheHead(): Promise<void> {
  const head = (await cluster.members())[0] ?? expect.unreachable()
  await head.kill()
  await untilAllServe()
  head.start()
  await cluster.untilWhole()
}

/** Makes both prefixes too large for a while. Then flags are read at the chain, and casbin denies all. */
async function outgrowTheLimit(): Promise<void> {
  const ballast = 'x'.repeat(BYTES_MAX)
  traffic.mayBeUnavailable = ['permissions']
  await writer.view('flags/').put('ballast', flagWith(ballast))
  // A casbin rule of the kind `g` gives a user a role.
  await writer.view('rules/').put('ballast', ['g', ballast, 'nobody'])
  await untilAllHaveStatus({ rules: 'no-copy' })
  // Users are revoked during this wait. Without a copy of the rules, the instances get no event for that.
  await untilAllServe(['flags'])
  // The stored rules allow the role `editor`, but an instance without a copy of them must deny it.
  for (const instance of instances) expect(await instance.ask('mayEdit', ['editor'])).toEqual([false])
  await writer.delete('flags/ballast')
  await writer.delete('rules/ballast')
}

/** Causes a full outage, in which only the instances with `LONG_AGE_MS` go on answering flags. */
async function killAllNodes(): Promise<void> {
  traffic.mayBeUnavailable = ['flags', 'permissions']
  await cluster.kill()
  await untilAllHaveStatus({ rules: 'cut-off', flags: expect.not.stringMatching('READY') })
  await sleep(SHORT_AGE_MS)
  const checkAnswers = async (instance: Instance) => {
    const [flag, mayEdit] = await Promise.all([instance.ask('flag'), instance.ask('mayEdit', ['editor'])])
    expect(flag.reason, instance.name).toBe(instance.ageMsMax === LONG_AGE_MS ? 'STALE' : 'ERROR')
    expect(mayEdit, instance.name).toEqual([false])
  }
  await Promise.all(instances.map(checkAnswers))
  for (const node of cluster.nodes) node.start()
  await cluster.untilWhole()
}

/** Waits until all instances have a current copy again, and checks that they have missed no revocation. */
async function expectRecovery(): Promise<void> {
  await untilAllHaveStatus({ flags: 'READY', rules: 'current' })
  await untilAllServe()
  traffic.mayBeUnavailable = []
  for (const instance of instances) {
    const users = ['editor', ...traffic.revokedUsers]
    const answers = await instance.ask('mayEdit', users)
    const allowed = users.filter((_, index) => answers[index])
    expect(allowed, instance.name).toEqual(['editor'])
  }
  expect(traffic.problems).toEqual([])
}

/** Tests the checker, with two instances that stay at the first round's flag and never revoke a user. */
async function expectStaleAnswersToBeNoticed(): Promise<void> {
  const firstFlag = { value: 0, reason: 'TARGETING_MATCH' }
  const bothUsersMayEdit = [true, true]
  const ask = (async (request: string) =>
    request === 'flag' ? firstFlag : bothUsersMayEdit) as Target['ask']
  traffic.add({ name: 'strict', ageMsMax: undefined, ask })
  traffic.add({ name: 'bounded', ageMsMax: SHORT_AGE_MS, ask })
  for (const problem of ['strict: flag 0 is stale', 'bounded: flag 0 is stale', 'strict: the revoked user'])
    await expect.poll(() => traffic.problems.join('\n'), WAIT_OPTIONS).toContain(problem)
}

/** Waits for three further rounds of writes, and then for a current answer of every instance. */
async function untilAllServe(subjects: readonly Subject[] = ['flags', 'permissions']): Promise<void> {
  const round = traffic.counts.rounds + 3
  // A problem ends the wait at once, so that the last assertion reports it.
  const laggingNames = () => (traffic.problems.length > 0 ? [] : traffic.namesBehind(round, subjects))
  await expect.poll(laggingNames, WAIT_OPTIONS).toEqual([])
  expect(traffic.problems).toEqual([])
}

async function untilAllHaveStatus(status: { flags?: string; rules: string }): Promise<void> {
  for (const instance of instances)
    await expect
      .poll(() => instance.ask('status'), { ...WAIT_OPTIONS, message: instance.name })
      .toMatchObject(status)
}

async function startCluster(): Promise<void> {
  cluster = await startLocalNodes({ directory: root, entry: PROGRAM, count: 3 })
  closeAfterTest({ close: () => cluster.kill() })
  const passwordFile = join(root, 'shop.password')
  writeFileSync(passwordFile, LOGIN.password)
  const grants = ['read+cache:flags/', 'read+cache:rules/']
  await cluster.command('user', 'add', LOGIN.user, ...grants, '--password-file', passwordFile)
  await cluster.untilWhole()
  await cluster.until('all coordinators vote', () =>
    cluster.nodes.some(({ output }) => output.includes(REDUNDANT)),
  )
  // The writer's timeout outlasts the outage, so that every write has a known outcome.
  writer = await connect({ ...cluster.connectOptions, timeoutMs: 300_000, connectTimeoutMs: 120_000 })
  closeAfterTest(writer)
  traffic = new Traffic(writer)
  closeAfterTest(traffic)
}

function startInstances(release: 'old' | 'new', firstIndex: number): Promise<Instance[]> {
  return Promise.all(
    Array.from({ length: SURGE }, (_, offset) => startInstance(release, firstIndex + offset)),
  )
}

async function startInstance(release: 'old' | 'new', index: number): Promise<Instance> {
  const instance = new Instance({
    name: `shop-${release}-${index}`,
    login: { ...cluster.connectOptions, ...LOGIN },
    bytesMax: BYTES_MAX,
    ageMsMax: AGES_MS[index % AGES_MS.length],
  })
  await instance.start()
  return instance
}
