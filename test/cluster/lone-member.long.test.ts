/**
 * Leaves a chain of three nodes with one member, again and again: one node is stopped, and the data server of
 * another stalls. Each time, the chain gets out of that state in another way.
 */
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { builtEntry, STORY_TIMEOUT_MS } from '../support/cluster.ts'

const PATIENT = { timeoutMs: 120_000, connectTimeoutMs: 120_000 }
const WAIT = { timeout: 120_000, interval: 200 }
const WAYS_OUT = /c0 takes no writes.*Start another node.*chain reset c0 --to n1.*scale --replicas 2 --yes/s

async function startCluster() {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-lone-'))
  // On a busy machine, only the faults of this test may take a member out.
  const settings = [['settings', '--silence-timeout=4000', '--session-timeout=8000', '--demote-slow=off']]
  const cluster = await startLocalNodes({ directory, entry: builtEntry(), count: 3, settings })
  onTestFinished(async ({ task }) => {
    await cluster.kill()
    if (task.result?.state === 'fail') console.error(`the test's files are kept in ${directory}`)
    else rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
  })
  // The first node takes the session timeout at its next start.
  await cluster.nodes[0].stop()
  cluster.nodes[0].start()
  await cluster.untilWhole()
  return cluster
}

test('a lone member serves reads, refuses writes, and loses none', {
  timeout: 3 * STORY_TIMEOUT_MS,
}, async () => {
  const cluster = await startCluster()
  const [n1, n2, n3] = cluster.nodes
  const { tls } = cluster.connectOptions
  const login = { user: 'admin', password: cluster.logins.admin }
  const client = await connect({ ...cluster.connectOptions, ...login, ...PATIENT })
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  const redis = new Redis(n1.options.ports['redis-port'], n1.options.host, {
    username: login.user,
    password: login.password,
    tls,
  }).on('error', () => {})
  onTestFinished(() => redis.disconnect())
  const http = async (method, path, body?) => {
    const options = { ...tls, auth: `${login.user}:${login.password}`, method }
    const [response] = await once(
      request(`https://${n1.addressOf('http-port')}${path}`, options).end(body),
      'response',
    )
    return { status: response.statusCode, body: await text(response) }
  }
  const run = (words) => cluster.command(...words.split(' '))
  const outputOf = (words) => run(words).catch((error) => error.output)
  const configAt = async (node) => (await node.status())?.configurations[0]
  const acknowledged = []
  const write = async (key) => {
    await client.put(key, key)
    acknowledged.push(key)
  }
  const expectAllWrites = async () =>
    expect((await client.getMany(acknowledged)).map((value) => value?.text())).toEqual(acknowledged)
  const untilLone = () =>
    expect.poll(() => configAt(n1), WAIT).toMatchObject({ lone: { server: 'n1', partners: ['n2'] } })
  const untilTwoServe = () =>
    expect
      .poll(() => configAt(n1), WAIT)
      .toMatchObject({ needsTwoCopies: true, members: [{ serving: true }, { serving: true }] })
  // The coordinator of n2 goes on, so the coordinators keep their majority.
  const stallN2 = () => process.kill(n2.pid, 'SIGSTOP')
  const wakeN2 = () => process.kill(n2.pid, 'SIGCONT')

  // With two members, the chain takes writes, and the operator cannot take away one more.
  await run('chain move-head c0 --to n1')
  await n3.stop()
  await untilTwoServe()
  await write('two')
  await client.view('json:').put('k', 1)
  expect(await redis.get('two')).toBe('two')
  expect(await http('PUT', '/kv/http', 'x')).toMatchObject({ status: 200 })
  await expect(run('chain drain n2 --force')).rejects.toThrow('without n2, only n1 would serve c0')
  const mirror = await client.view('json:').mirror()
  const watch = client.watch('expiring', { snapshot: true })[Symbol.asyncIterator]()
  await client.put('expiring', 'x', { expiresInMs: 20_000 })
  expect((await watch.next()).value).toMatchObject({ key: 'expiring', deleted: false })

  // Writes that are under way commit, but nobody is told so, because they are on one disk.
  stallN2()
  const underWay = Promise.all([
    client.put('native', 'under way', { timeoutMs: 15_000 }).catch((error) => error.outcome),
    redis.set('redis', 'under way').catch((error) => error.message),
    http('PUT', '/kv/http', 'under way').then(({ body }) => JSON.parse(body).error),
  ])
  await untilLone()
  expect(await underWay).toMatchObject([
    'indefinite',
    expect.stringMatching(/^UNCERTAIN/),
    { outcome: 'indefinite' },
  ])

  // Each port refuses new writes definitely, and names the ways out.
  const message = expect.stringMatching(WAYS_OUT)
  expect(
    await Promise.all([
      client
        .put('refused', 'x', { timeoutMs: 5000 })
        .catch(({ code, outcome, message }) => ({ code, outcome, message })),
      redis.set('refused', 'x').catch((error) => error.message),
      http('PUT', '/kv/refused', 'x').then(({ status, body }) => ({ status, ...JSON.parse(body).error })),
    ]),
  ).toMatchObject([
    { code: 'NOT_SERVING', outcome: 'definite', message },
    expect.stringMatching(new RegExp(`^TRYAGAIN .*${WAYS_OUT.source}`)),
    { status: 503, outcome: 'definite', message },
  ])
  for (const words of ['health', 'status', 'chain list'])
    expect((await outputOf(words)).replace(/\s+/g, ' '), words).toMatch(WAYS_OUT)
  expect(readFileSync(n1.options.logFile, 'utf8')).toMatch(WAYS_OUT)
  expect(await n1.page('http-port', '/metrics')).toContain('catenary_chain_lone_member{chain="c0"} 1')

  // All else goes on.
  expect(await http('GET', '/readyz')).toMatchObject({ status: 200 })
  expect(await client.get('refused')).toBeNull()
  expect(await redis.mget('two', 'redis')).toEqual(['two', 'under way'])
  expect(await http('GET', '/kv/two')).toEqual({ status: 200, body: 'two' })
  expect(await redis.publish('news', 'hello')).toBe(0)
  const newcomer = await connect({ ...cluster.connectOptions, ...login, ...PATIENT })
  onTestFinished(() => newcomer.close())
  for (const each of [mirror, await newcomer.view('json:').mirror()]) expect(await each.get('k')).toBe(1)
  expect((await watch.next()).value).toMatchObject({ key: 'expiring', deleted: true })
  await watch.return()
  await run(`backup ${join(cluster.options.directory, 'lone.backup')} --timeout=60s`)

  // The first way out: a second member returns. The client has retried its write meanwhile.
  const retried = write('retried')
  wakeN2()
  await retried
  await untilTwoServe()

  // The second way out: a shorter chain.
  stallN2()
  await untilLone()
  await expect(run('scale --replicas 2')).rejects.toThrow('--yes')
  await run('scale --replicas 2 --yes')
  await write('scaled')
  await run('scale --replicas 3')
  wakeN2()
  await untilTwoServe()

  // The third way out: a reset. The rule returns with the second member.
  stallN2()
  await untilLone()
  const reset = await run('chain reset c0 --to n1 --yes')
  expect(reset).toContain('Nothing is lost')
  expect(reset).not.toMatch(/BE LOST|are lost/)
  await write('reset')
  wakeN2()
  await untilTwoServe()

  // A lone member that has restarted waits for its partner.
  stallN2()
  await untilLone()
  await n1.stop()
  n1.start()
  await expect.poll(() => outputOf('chain list'), WAIT).toContain('c0 is down: it waits for n2')
  wakeN2()
  await write('restarted')
  await untilTwoServe()
  await expectAllWrites()

  // The lone member's disk is lost. Its partner has every acknowledged write.
  stallN2()
  await untilLone()
  await n1.kill()
  rmSync(n1.options.path, { recursive: true })
  wakeN2()
  n3.start()
  await expect.poll(() => outputOf('chain list'), WAIT).toContain('c0 is down: it waits for n1')
  await cluster.repeat(() => run('chain reset c0 --to n2 --yes'))
  await write('after the loss')
  await expectAllWrites()
  await cluster.repeat(() => run('node remove n1'))
})
