/**
 * Machines are replaced, cloned or lose their disks, and other clusters take over their addresses.
 *
 * A test names its nodes by their directories: a, b, c and so on. The cluster names them n1, n2, n3, in the
 * order in which they join.
 */

import { copyFileSync, cpSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { CLUSTER_ZNODE_PATHS, serverRegistrationPath } from '../../runtime/cluster-znodes.ts'
import { generateSecret } from '../../runtime/security/secret.ts'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { CertificateAuthority } from '../support/certificates.ts'
import { healthAt, startWriter, untilHealthy } from '../support/node-checks.ts'
import {
  addressOf,
  clientOf,
  command,
  directory,
  files,
  found,
  httpPage,
  init,
  node,
  passwordOf,
  REDUNDANT,
  Run,
  refused,
  root,
  sessionAt,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

async function joinNode(name: string, through: string, host = '127.0.0.1'): Promise<Run> {
  const run = node(name, { join: await tokenOf(through), host })
  await run.says('is ready')
  return run
}

/** Returns the problems that `health` reports, which are the lines that begin with "!". */
const problemsAt = async (name: string) => (await healthAt(name)).match(/^! .*/gm)

test('three running or dead nodes are replaced in turn under load, and no write is lost', async () => {
  const a = await found('a')

  // A removal is refused while it would lose the data, or the coordinators' majority.
  expect((await command('node remove n1', ['a'])).output).toContain('n1 may have the last copy of c0')
  const b = await joinNode('b', 'a', '127.0.0.2')
  expect((await command('node remove n1', ['a'])).output).toContain('which is not a majority')
  const c = await joinNode('c', 'a', '127.0.0.3')
  await c.says(REDUNDANT)
  const checkWrites = await startWriter('a')

  // n1 is removed while it runs, and a spare takes its place.
  await joinNode('d', 'a', '127.0.0.4')
  expect((await command('node list', ['a'])).output).toMatch(/n4 .* 127.0.0.4 .* spare .* none/)
  expect(await command('node remove n1', ['a'])).toMatchObject({ status: 0 })
  expect(await a.status).toBe(0)
  expect(a.output).toContain('n1 was removed')
  await refused(node('a'), 'n1 was removed')
  await untilHealthy('d')

  // n2 is removed after its death, and learns of that when it returns.
  await b.end('SIGKILL')
  await expect
    .poll(() => problemsAt('c'))
    .toEqual(['! n2 at 127.0.0.2 is down or cut off. If it is lost for good: catenary node remove n2'])
  expect((await command('node remove n3', ['c'])).output).toContain('which is not a majority')
  expect(await command('node remove n2', ['c'])).toMatchObject({ status: 0 })
  await joinNode('e', 'd', '127.0.0.5')
  await untilHealthy('e')
  const returned = node('b', { host: '127.0.0.2' })
  expect(await returned.status).toBe(0)
  expect(returned.output).toContain('n2 was removed')

  // n3 is removed before its replacement joins.
  expect(await command('node remove n3', ['c'])).toMatchObject({ status: 0 })
  await joinNode('f', 'e', '127.0.0.6')
  await untilHealthy('f')

  // A removal may be repeated, but its node must have existed.
  expect(await command('node remove n3', ['f'])).toMatchObject({ status: 0 })
  expect((await command('node remove n9', ['f'])).output).toContain('there is no node n9')
  const listed: { node: string; data: string }[] = JSON.parse(
    (await command('node list --json', ['f'])).output,
  )
  expect(listed).toMatchObject(['n4', 'n5', 'n6'].map((name) => ({ node: name, data: 'serves c0' })))

  await checkWrites('f')
})

test('nodes and clients do not switch to a second cluster with the address and secret of n1', async () => {
  const a = await found('a')
  const others = [await joinNode('b', 'a'), await joinNode('c', 'a')]
  await a.says(REDUNDANT)
  await (await clientOf(['a'])).put('key', 'real')
  const { ports, clusterId, coordinators } = directory('a').state
  const password = passwordOf('admin')
  await a.end('SIGKILL')
  await expect.poll(async () => (await command('node list', ['b'])).output).toMatch(/n1 .* down .* down/)

  // The disk is lost, and the secret and the password are provisioned again.
  rmSync(join(root, 'a'), { recursive: true })
  mkdirSync(join(root, 'a'))
  copyFileSync(directory('b').secretFile, directory('a').secretFile)
  writeFileSync(directory('a').passwordFile('admin'), password, { mode: 0o600 })
  await refused(node('a', ports), 'no token was given')
  await found('a', ports)

  // A client or command that reaches both clusters refuses to choose one.
  const servers = ['a', 'b', 'c'].map(addressOf)
  await expect(connect({ servers, tls: {}, user: 'admin', password })).rejects.toMatchObject({
    code: 'OTHER_CLUSTER',
  })
  expect((await command('node list', ['a', 'b', 'c'])).output).toContain('several clusters')

  // A client that names its cluster reaches it, whichever server answers first.
  for (let i = 0; i < 10; i++) {
    await using client = await connect({
      servers,
      tls: {},
      user: 'admin',
      password,
      clusterId: clusterId ?? '',
    })
    expect((await client.get('key'))?.text()).toBe('real')
  }
  // A command also reaches its own cluster. It begins at a random coordinator, so it is repeated.
  for (let i = 0; i < 6; i++) expect((await command('node list', ['b'])).output).toMatch(/n3 .* serves c0/)

  // Health names the foreign cluster.
  const { output } = await command('health', ['b'])
  expect(output).toContain(
    `another cluster answers at ${addressOf('a')} and 127.0.0.1:${ports['coordinator-port']}`,
  )
  expect(output).toContain('n1 at 127.0.0.1 has lost its address to a node of another cluster')

  // Node b restarts while c is down, so it finds only the foreign coordinator, and must skip it.
  await Promise.all(others.map((run) => run.end('SIGKILL')))
  await node('b').says('is skipped: it serves another cluster')
  await node('c').says('is ready')
  expect((await (await clientOf(['b', 'c'])).get('key'))?.text()).toBe('real')
  for (const name of ['b', 'c']) expect(directory(name).state.coordinators).toEqual(coordinators)
})

/** Copies the directory of a running node, as an image of its machine would. */
function clone(name: string, copy: string): void {
  const filter = (path: string) => !/lock$|\.tmp$/.test(path)
  cpSync(join(root, name), join(root, copy), { recursive: true, filter })
}

test('a clone of a running node is refused before it starts anything, and health names it', async () => {
  await found('a')
  const b = await joinNode('b', 'a', '127.0.0.2')
  await (await joinNode('c', 'a', '127.0.0.3')).says(REDUNDANT)
  await untilHealthy('a')
  const client = await clientOf(['a'])
  await client.put('key', 'value')
  // One clone will start at the address of the original, and the other at another address.
  for (const copy of ['same', 'other']) clone('b', copy)
  const coordinatorFiles = files('same').filter(([file]) => String(file).startsWith('coordinator'))

  await refused(node('same', { host: '127.0.0.2' }), 'this is a clone of n2, which runs at 127.0.0.2')
  await refused(node('other', { host: '127.0.0.9' }), 'this is a clone of n2, which runs at 127.0.0.2')
  expect(files('same')).toEqual(expect.arrayContaining(coordinatorFiles))
  await expect
    .poll(() => problemsAt('c'))
    .toEqual(['! a clone of n2 at 127.0.0.9 was refused in the last 10 minutes: empty its directory'])
  await b.says('a clone of n2 at 127.0.0.9 was refused')
  expect(b.output).not.toContain('new incarnation')

  // A service manager starts the clone again while the original is down.
  await b.end('SIGKILL')
  await refused(node('same', { host: '127.0.0.2' }), 'this is a clone of n2')
  // A directory that was moved to another disk is not a clone, although the dead node is still registered.
  clone('b', 'moved')
  await node('moved', { host: '127.0.0.2' }).says(REDUNDANT)
  expect((await client.get('key'))?.text()).toBe('value')
})

test('a clone of a separately started server ends, and leaves the original registered', async () => {
  await found('a')
  const { ports } = directory('a').state
  const server = (name: string, host: string) =>
    new Run([
      ...`server --id=s2 --host=${host} --port=0 --http-port=0 --session-timeout=30000`.split(' '),
      `--data=${join(root, name)}`,
      `--coordinator=127.0.0.1:${ports['coordinator-port']}`,
      `--secret-file=${directory('a').secretFile}`,
    ])
  const original = server('s2', '127.0.0.2')
  await expect.poll(async () => (await command('status', ['a'])).output).toMatch(/s2 .* tail/)
  clone('s2', 'copy')
  await refused(server('copy', '127.0.0.9'), 'this is a clone of s2, which runs at 127.0.0.2')
  // A service manager starts the clone again.
  await refused(server('copy', '127.0.0.9'), 'this is a clone of s2')
  expect(await problemsAt('a')).toContainEqual(expect.stringContaining('a clone of s2 at 127.0.0.9'))
  expect(original.output.match(/"registered"/g), 'the original has registered only once').toHaveLength(1)
})

test('a dead spare that has no coordinator is reported until it is removed', async () => {
  await found('a')
  await joinNode('b', 'a')
  await (await joinNode('c', 'a')).says(REDUNDANT)
  await (await joinNode('d', 'a')).end('SIGKILL')
  await expect
    .poll(() => problemsAt('a'))
    .toEqual(['! n4 at 127.0.0.1 is down or cut off. If it is lost for good: catenary node remove n4'])
  expect((await command('status', ['a'])).output).toContain('n4 does not answer')
  expect(await command('node remove n4', ['a'])).toMatchObject({ status: 0 })
  await untilHealthy('a')
  expect((await command('status', ['a'])).output).not.toContain('n4')

  // A removed node cannot be added again, and neither can an unknown one.
  const readding = await command('chain add n4 --no-wait', ['a'])
  expect(readding).toEqual({ status: 1, output: expect.stringContaining('n4 was removed for good') })
  expect((await command('chain add n9', ['a'])).output).toContain('start it with catenary node;')
})

test('node remove needs --yes if only one copy of the data would remain', async () => {
  await found('a')
  const b = await joinNode('b', 'a')
  await b.says('2 of 3 copies')
  await expect.poll(() => healthAt('a')).toMatch(/n2 .* learner, no vote/)
  const unconfirmed = await command('node remove n2', ['a'])
  expect(unconfirmed).toEqual({ status: 1, output: expect.stringContaining('with --yes') })
  expect(unconfirmed.output).not.toContain('drained')
  const done = await command('node remove n2 --yes', ['a'])
  expect(done).toEqual({ status: 0, output: expect.stringContaining('not redundant') })
  await b.status
  await refused(new Run(['node', 'token', '--data', directory('b').path]), 'n2 was removed')
})

test('node remove says that it is half done if it fails after the drain, and so does health', async () => {
  await found('a')
  await joinNode('b', 'a')
  const c = await joinNode('c', 'a')
  await c.says(REDUNDANT)
  // A spare that is registered, but never takes over, makes the command wait.
  await withTemporarySession(sessionAt('a'), async (client) => {
    const { data } = await client.getData(serverRegistrationPath('n3'))
    const spare = { ...JSON.parse(new TextDecoder().decode(data)), server: 's4', port: 1 }
    await client.create(serverRegistrationPath('s4'), JSON.stringify(spare))
  })

  // While the removal waits, n3 dies. A forced drain ends the wait, but n2 is now needed for a majority.
  const removal = command('node remove n2', ['a'])
  await expect.poll(async () => (await command('status', ['a'])).output).toContain('n2 is being drained')
  await c.end('SIGKILL')
  await command('chain drain n2 --force', ['a'])
  const output = expect.stringMatching(/not a majority.*\nn2 is drained, but not removed yet/)
  expect(await removal).toEqual({ status: 1, output })
  await expect.poll(() => problemsAt('a')).toContainEqual(expect.stringContaining('! n2 is drained'))
})

test('a lone node waits for its coordinator’s directory, and is refused with a wrong binding or secret', async () => {
  await (await found('a')).end('SIGTERM')
  const { coordinatorPath, state } = directory('a')

  // The node waits while its coordinator's directory is away, as with a disk that is not mounted.
  renameSync(coordinatorPath, `${coordinatorPath}.away`)
  const waiting = node('a')
  await waiting.says('would have forgotten its votes')
  renameSync(`${coordinatorPath}.away`, coordinatorPath)
  await waiting.says('is ready')
  await waiting.end('SIGTERM')

  // It is refused if its advertised port does not lead to the port on which it listens.
  const [otherPort] = await findFreePorts(1)
  await refused(node('a', { 'bind-ports': `${state.ports.port}:${otherPort}` }), 'cannot reach itself')

  // A node accepts a new secret only together with the former one.
  const { secretFile } = directory('a')
  const former = join(root, 'a', 'former.secret')
  renameSync(secretFile, former)
  await refused(node('a'), 'is missing. Copy it from another node')
  writeFileSync(secretFile, generateSecret(), { mode: 0o600 })
  await refused(node('a'), 'is not the secret that this node has used')
  const changing = node('a', { 'former-secret-file': former })
  await changing.says('is ready')
  await changing.end('SIGTERM')
  const a = node('a')
  await a.says('is ready')

  // A running node does not start its coordinator empty either.
  const { pid } = JSON.parse(readFileSync(join(coordinatorPath, 'lock'), 'utf8'))
  renameSync(coordinatorPath, `${coordinatorPath}.away`)
  process.kill(pid, 'SIGKILL')
  await a.says('would have forgotten its votes')
})

test('a separately started server and manager skip a foreign coordinator while their own is down', async () => {
  const a = await found('a')
  mkdirSync(join(root, 'foreign'))
  copyFileSync(directory('a').secretFile, directory('foreign').secretFile)
  const foreign = await found('foreign')
  await foreign.end('SIGTERM')

  // The server and the manager get the addresses of both coordinators, and connect to their own.
  const coordinators = ['a', 'foreign'].map(
    (name) => `127.0.0.1:${directory(name).state.ports['coordinator-port']}`,
  )
  const shared = [
    `--coordinator=${coordinators}`,
    `--secret-file=${directory('a').secretFile}`,
    '--http-port=0',
  ]
  const longSession = '--session-timeout=30000'
  const server = new Run([
    'server',
    '--id=s2',
    '--port=0',
    `--data=${join(root, 's2')}`,
    longSession,
    ...shared,
  ])
  const manager = new Run(['manager', '--name=separate', longSession, ...shared])
  await server.says('"registered"')
  const candidates = () =>
    withTemporarySession(sessionAt('a'), (client) => client.getChildren(CLUSTER_ZNODE_PATHS.manager))
  await expect.poll(candidates).toHaveLength(2)

  // Their own coordinator dies, and only the foreign one answers.
  await node('foreign').says('is ready')
  await a.end('SIGKILL')
  for (const run of [server, manager])
    await run.says(`${coordinators[1]} is skipped: it serves another cluster`)
  await node('a').says('is ready')
  await expect.poll(async () => (await command('status', ['a'])).output).toMatch(/s2 .* (head|tail)/)
  // The foreign coordinator knows neither session, but no process concludes that its session has expired.
  expect(server.output + manager.output).not.toMatch(/expired|serve cluster/)
})

test('a node has one name in commands, logs and metrics', async () => {
  const verbose = { 'log-level': 'info' }
  await init('a').status
  const runs = [node('a', verbose)]
  await runs[0]?.says('is ready')
  for (const name of ['b', 'c']) runs.push(node(name, { ...verbose, join: await tokenOf('a') }))
  await runs[0]?.says(REDUNDANT)
  await untilHealthy('a')

  const texts: string[] = []
  for (const words of ['status', 'health', 'node list', 'coordinator list']) {
    const { output } = await command(words, ['a'])
    for (const name of ['n1', 'n2', 'n3']) expect(output, words).toContain(` ${name} `)
    texts.push(output)
  }
  for (const name of ['a', 'b', 'c'])
    for (const path of ['/metrics', '/status'])
      texts.push(await httpPage(name, 'coordinator-http-port', path))
  const all = [...texts, ...runs.map(({ output }) => output)].join('\n')
  expect(all).toMatch(/catenary_raft_peer_lag_entries\{member="n\d"/)
  // Only separately started coordinators have names such as coordinator-1.
  expect(all).not.toMatch(/coordinator-\d/)
})

test('health names a CA that expires before its certificates', async () => {
  const authority = new CertificateAuthority()
  onTestFinished(() => authority.remove())
  // The CA of the tests has one whole day left, and so expires long before this certificate.
  const { cert, key } = authority.sign('/CN=node', { days: 365 })
  await found('a', { 'tls-cert': cert, 'tls-key': key, 'tls-ca': authority.cert })
  const { output } = await command(`health --tls-ca ${authority.cert}`, ['a'])
  expect(output).toContain('the certificate or the CA of 2 processes expires in 1 days')
})

test.runIf(process.platform === 'linux')('a node warns if its host name resolves to loopback', async () => {
  // The resolver reads this name as 127.0.0.1, and needs no entry in /etc/hosts for it.
  await (await found('a', { host: '127.1' })).says('The name 127.1 is a loopback address here')
})
