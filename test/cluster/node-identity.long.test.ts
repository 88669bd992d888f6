/**
 * Machines are replaced, cloned or lose their disks, and other clusters take over their addresses.
 *
 * A node says `REDUNDANT` when the cluster can survive the loss of any one node.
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

/** The directories of the nodes n1, n2 and so on. The cluster numbers its nodes in the order of joining. */
const [N1, N2, N3, N4, N5, N6] = ['a', 'b', 'c', 'd', 'e', 'f']

/** Starts a new node with a join token of the node `through`, and waits until it is ready. */
async function joinNode(name: string, through: string, host = '127.0.0.1'): Promise<Run> {
  const run = node(name, { join: await tokenOf(through), host })
  await run.says('is ready')
  return run
}

/** Returns the problems that `health` reports, which are the lines that begin with "!". */
const problemsAt = async (name: string) => (await healthAt(name)).match(/^! .*/gm)

test('three running or dead nodes are replaced in turn under load, and no write is lost', async () => {
  const n1 = await found(N1)

  // A removal is refused while it would lose the data, or the coordinators' majority.
  expect((await command('node remove n1', [N1])).output).toContain('n1 may have the last copy of c0')
  const n2 = await joinNode(N2, N1, '127.0.0.2')
  expect((await command('node remove n1', [N1])).output).toContain('which is not a majority')
  const n3 = await joinNode(N3, N1, '127.0.0.3')
  await n3.says(REDUNDANT)
  const checkWrites = await startWriter(N1)

  // n1 is removed while it runs, and a spare takes its place.
  await joinNode(N4, N1, '127.0.0.4')
  // "spare" means that n4 is in no chain, and "none" that it runs no coordinator.
  expect((await command('node list', [N1])).output).toMatch(/n4 .* 127.0.0.4 .* spare .* none/)
  expect(await command('node remove n1', [N1])).toMatchObject({ status: 0 })
  expect(await n1.status).toBe(0)
  expect(n1.output).toContain('n1 was removed')
  await refused(node(N1), 'n1 was removed')
  await untilHealthy(N4)

  // n2 is removed after its death, and learns of that when it returns.
  await n2.end('SIGKILL')
  await expect
    .poll(() => problemsAt(N3))
    .toEqual(['! n2 at 127.0.0.2 is down or cut off. If it is lost for good: catenary node remove n2'])
  // While n2 is dead, the ensemble cannot lose n3, too.
  expect((await command('node remove n3', [N3])).output).toContain('which is not a majority')
  expect(await command('node remove n2', [N3])).toMatchObject({ status: 0 })
  await joinNode(N5, N4, '127.0.0.5')
  await untilHealthy(N5)
  const returned = node(N2, { host: '127.0.0.2' })
  expect(await returned.status).toBe(0)
  expect(returned.output).toContain('n2 was removed')

  // n3 is removed before its replacement joins.
  expect(await command('node remove n3', [N3])).toMatchObject({ status: 0 })
  await joinNode(N6, N5, '127.0.0.6')
  await untilHealthy(N6)

  // A removal may be repeated, but its node must have existed.
  expect(await command('node remove n3', [N6])).toMatchObject({ status: 0 })
  expect((await command('node remove n9', [N6])).output).toContain('there is no node n9')
  const listed: { node: string; data: string }[] = JSON.parse(
    (await command('node list --json', [N6])).output,
  )
  expect(listed).toMatchObject(['n4', 'n5', 'n6'].map((name) => ({ node: name, data: 'serves c0' })))

  await checkWrites(N6)
})

test('nodes and clients do not switch to a second cluster with the address and secret of n1', async () => {
  const n1 = await found(N1)
  const others = [await joinNode(N2, N1), await joinNode(N3, N1)]
  await n1.says(REDUNDANT)
  await (await clientOf([N1])).put('key', 'real')
  const { ports, clusterId, coordinators } = directory(N1).state
  const password = passwordOf('admin')
  await n1.end('SIGKILL')
  await expect.poll(async () => (await command('node list', [N2])).output).toMatch(/n1 .* down .* down/)

  // The disk of n1 is lost, and the secret and the password are provisioned again. The operator then founds
  // a second cluster by mistake. From here on, `N1` is the directory of that foreign cluster's node.
  rmSync(join(root, N1), { recursive: true })
  mkdirSync(join(root, N1))
  copyFileSync(directory(N2).secretFile, directory(N1).secretFile)
  writeFileSync(directory(N1).passwordFile('admin'), password, { mode: 0o600 })
  await refused(node(N1, ports), 'no token was given')
  await found(N1, ports)

  // A client or command that reaches both clusters refuses to choose one.
  const servers = [N1, N2, N3].map(addressOf)
  await expect(connect({ servers, tls: {}, user: 'admin', password })).rejects.toMatchObject({
    code: 'OTHER_CLUSTER',
  })
  expect((await command('node list', [N1, N2, N3])).output).toContain('several clusters')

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
  for (let i = 0; i < 6; i++) expect((await command('node list', [N2])).output).toMatch(/n3 .* serves c0/)

  // Health names the foreign cluster.
  const { output } = await command('health', [N2])
  expect(output).toContain(
    `another cluster answers at ${addressOf(N1)} and 127.0.0.1:${ports['coordinator-port']}`,
  )
  expect(output).toContain('n1 at 127.0.0.1 has lost its address to a node of another cluster')

  // n2 restarts while n3 is down, so it finds only the foreign coordinator, and must skip it.
  await Promise.all(others.map((run) => run.end('SIGKILL')))
  await node(N2).says('is skipped: it serves another cluster')
  await node(N3).says('is ready')
  expect((await (await clientOf([N2, N3])).get('key'))?.text()).toBe('real')
  for (const name of [N2, N3]) expect(directory(name).state.coordinators).toEqual(coordinators)
})

/** Copies the directory of a running node, as an image of its machine would. */
function copyDirectory(name: string, copy: string): void {
  const filter = (path: string) => !/lock$|\.tmp$/.test(path)
  cpSync(join(root, name), join(root, copy), { recursive: true, filter })
}

test('a clone of a running node is refused before it starts anything, and health names it', async () => {
  await found(N1)
  const n2 = await joinNode(N2, N1, '127.0.0.2')
  await (await joinNode(N3, N1, '127.0.0.3')).says(REDUNDANT)
  await untilHealthy(N1)
  const client = await clientOf([N1])
  await client.put('key', 'value')
  // One clone will start at the address of the original, and the other at another address.
  for (const copy of ['same-host', 'other-host']) copyDirectory(N2, copy)
  // `files` lists the path and the time of modification of each file.
  const coordinatorFiles = files('same-host').filter(([file]) => String(file).startsWith('coordinator'))

  await refused(node('same-host', { host: '127.0.0.2' }), 'this is a clone of n2, which runs at 127.0.0.2')
  await refused(node('other-host', { host: '127.0.0.9' }), 'this is a clone of n2, which runs at 127.0.0.2')
  // The clone's coordinator has not started: its files have the same times of modification.
  expect(files('same-host')).toEqual(expect.arrayContaining(coordinatorFiles))
  await expect
    .poll(() => problemsAt(N3))
    .toEqual(['! a clone of n2 at 127.0.0.9 was refused in the last 10 minutes: empty its directory'])
  await n2.says('a clone of n2 at 127.0.0.9 was refused')
  expect(n2.output, 'the original has kept its session').not.toContain('new incarnation')

  // A service manager starts the clone again while the original is down.
  await n2.end('SIGKILL')
  await refused(node('same-host', { host: '127.0.0.2' }), 'this is a clone of n2')
  // A directory that was moved to another disk is not a clone, although the dead node is still registered.
  copyDirectory(N2, 'moved')
  await node('moved', { host: '127.0.0.2' }).says(REDUNDANT)
  expect((await client.get('key'))?.text()).toBe('value')
})

test('a clone of a separately started server ends, and leaves the original registered', async () => {
  await found(N1)
  const { ports } = directory(N1).state
  const server = (name: string, host: string) =>
    new Run([
      ...`server --id=s2 --host=${host} --port=0 --http-port=0 --session-timeout=30000`.split(' '),
      `--data=${join(root, name)}`,
      `--coordinator=127.0.0.1:${ports['coordinator-port']}`,
      `--secret-file=${directory(N1).secretFile}`,
    ])
  const original = server('s2', '127.0.0.2')
  await expect.poll(async () => (await command('status', [N1])).output).toMatch(/s2 .* tail/)
  copyDirectory('s2', 'copy')
  await refused(server('copy', '127.0.0.9'), 'this is a clone of s2, which runs at 127.0.0.2')
  // A service manager starts the clone again.
  await refused(server('copy', '127.0.0.9'), 'this is a clone of s2')
  expect(await problemsAt(N1)).toContainEqual(expect.stringContaining('a clone of s2 at 127.0.0.9'))
  expect(original.output.match(/"registered"/g), 'the original has registered only once').toHaveLength(1)
})

test('a dead spare that has no coordinator is reported until it is removed', async () => {
  await found(N1)
  await joinNode(N2, N1)
  await (await joinNode(N3, N1)).says(REDUNDANT)
  await (await joinNode(N4, N1)).end('SIGKILL')
  await expect
    .poll(() => problemsAt(N1))
    .toEqual(['! n4 at 127.0.0.1 is down or cut off. If it is lost for good: catenary node remove n4'])
  expect((await command('status', [N1])).output).toContain('n4 does not answer')
  expect(await command('node remove n4', [N1])).toMatchObject({ status: 0 })
  await untilHealthy(N1)
  expect((await command('status', [N1])).output).not.toContain('n4')

  // A removed node cannot be added again, and neither can an unknown one.
  const readding = await command('chain add n4 --no-wait', [N1])
  expect(readding).toEqual({ status: 1, output: expect.stringContaining('n4 was removed for good') })
  expect((await command('chain add n9', [N1])).output).toContain('start it with catenary node;')
})

test('node remove leaves one copy only in a chain of two, and only with --yes', async () => {
  await found(N1)
  const n2 = await joinNode(N2, N1)
  await n2.says('2 of 3 copies')
  await expect.poll(() => healthAt(N1)).toMatch(/n2 .* learner, no vote/)
  const refusal = { status: 1, output: expect.stringContaining('scale --replicas 2 --yes') }
  expect(await command('node remove n2 --yes', [N1])).toEqual(refusal)
  expect(await command('scale --replicas 2 --yes', [N1])).toMatchObject({ status: 0 })
  const unconfirmed = await command('node remove n2', [N1])
  expect(unconfirmed).toEqual({ status: 1, output: expect.stringContaining('with --yes') })
  expect(unconfirmed.output).not.toContain('drained')
  const done = await command('node remove n2 --yes', [N1])
  expect(done).toEqual({ status: 0, output: expect.stringContaining('not redundant') })
  await n2.status
  await refused(new Run(['node', 'token', '--data', directory(N2).path]), 'n2 was removed')
})

test('node remove says that it is half done if it fails after the drain, and so does health', async () => {
  await found(N1)
  await joinNode(N2, N1)
  const n3 = await joinNode(N3, N1)
  await n3.says(REDUNDANT)
  // A spare that is registered, but never takes over, makes the command wait.
  await withTemporarySession(sessionAt(N1), async (client) => {
    const { data } = await client.getData(serverRegistrationPath('n3'))
    const spare = { ...JSON.parse(new TextDecoder().decode(data)), server: 's4', port: 1 }
    await client.create(serverRegistrationPath('s4'), JSON.stringify(spare))
  })

  // While the removal waits, n3 dies. A forced drain ends the wait, but n2 is now needed for a majority.
  const removal = command('node remove n2', [N1])
  await expect.poll(async () => (await command('status', [N1])).output).toContain('n2 is being drained')
  await n3.end('SIGKILL')
  await expect.poll(() => command('scale --replicas 2 --yes', [N1])).toMatchObject({ status: 0 })
  await command('chain drain n2 --force', [N1])
  const output = expect.stringMatching(/not a majority.*\nn2 is drained, but not removed yet/)
  expect(await removal).toEqual({ status: 1, output })
  await expect.poll(() => problemsAt(N1)).toContainEqual(expect.stringContaining('! n2 is drained'))
})

test('a lone node waits for its coordinator’s directory, and refuses a wrong port or secret', async () => {
  await (await found(N1)).end('SIGTERM')
  const { coordinatorPath, state } = directory(N1)

  // The node waits while its coordinator's directory is away, as with a disk that is not mounted.
  renameSync(coordinatorPath, `${coordinatorPath}.away`)
  const waiting = node(N1)
  await waiting.says('would have forgotten its votes')
  renameSync(`${coordinatorPath}.away`, coordinatorPath)
  await waiting.says('is ready')
  await waiting.end('SIGTERM')

  // It is refused if its advertised port does not lead to the port on which it listens.
  const [otherPort] = await findFreePorts(1)
  await refused(node(N1, { 'bind-ports': `${state.ports.port}:${otherPort}` }), 'cannot reach itself')

  // A node accepts a new secret only together with the former one.
  const { secretFile } = directory(N1)
  const former = join(root, N1, 'former.secret')
  renameSync(secretFile, former)
  await refused(node(N1), 'is missing. Copy it from another node')
  writeFileSync(secretFile, generateSecret(), { mode: 0o600 })
  await refused(node(N1), 'is not the secret that this node has used')
  const changing = node(N1, { 'former-secret-file': former })
  await changing.says('is ready')
  await changing.end('SIGTERM')
  const n1 = node(N1)
  await n1.says('is ready')

  // A running node does not start its coordinator empty either.
  const { pid } = JSON.parse(readFileSync(join(coordinatorPath, 'lock'), 'utf8'))
  renameSync(coordinatorPath, `${coordinatorPath}.away`)
  process.kill(pid, 'SIGKILL')
  await n1.says('would have forgotten its votes')
})

test('a separate server and manager skip a foreign coordinator while their own is down', async () => {
  const n1 = await found(N1)
  mkdirSync(join(root, 'foreign'))
  copyFileSync(directory(N1).secretFile, directory('foreign').secretFile)
  const foreign = await found('foreign')
  await foreign.end('SIGTERM')

  // The server and the manager get the addresses of both coordinators, and connect to their own.
  const coordinatorOf = (name: string) => `127.0.0.1:${directory(name).state.ports['coordinator-port']}`
  const foreignCoordinator = coordinatorOf('foreign')
  const sharedFlags = [
    `--coordinator=${coordinatorOf(N1)},${foreignCoordinator}`,
    `--secret-file=${directory(N1).secretFile}`,
    '--http-port=0',
  ]
  const longSession = '--session-timeout=30000'
  const server = new Run([
    'server',
    '--id=s2',
    '--port=0',
    `--data=${join(root, 's2')}`,
    longSession,
    ...sharedFlags,
  ])
  const manager = new Run(['manager', '--name=separate', longSession, ...sharedFlags])
  await server.says('"registered"')
  // The node's manager and the separate one are both candidates in the managers' election.
  const candidates = () =>
    withTemporarySession(sessionAt(N1), (client) => client.getChildren(CLUSTER_ZNODE_PATHS.manager))
  await expect.poll(candidates).toHaveLength(2)

  // Their own coordinator dies, and only the foreign one answers.
  await node('foreign').says('is ready')
  await n1.end('SIGKILL')
  for (const run of [server, manager])
    await run.says(`${foreignCoordinator} is skipped: it serves another cluster`)
  await node(N1).says('is ready')
  await expect.poll(async () => (await command('status', [N1])).output).toMatch(/s2 .* (head|tail)/)
  // The foreign coordinator knows neither session, but no process concludes that its session has expired,
  // or that its own coordinators now serve another cluster.
  expect(server.output + manager.output).not.toMatch(/expired|serve cluster/)
})

test('a node has one name in commands, logs and metrics', async () => {
  const verbose = { 'log-level': 'info' }
  await init(N1).status
  const n1 = node(N1, verbose)
  const runs = [n1]
  await n1.says('is ready')
  for (const name of [N2, N3]) runs.push(node(name, { ...verbose, join: await tokenOf(N1) }))
  await n1.says(REDUNDANT)
  await untilHealthy(N1)

  const texts: string[] = []
  for (const words of ['status', 'health', 'node list', 'coordinator list']) {
    const { output } = await command(words, [N1])
    for (const name of ['n1', 'n2', 'n3']) expect(output, words).toContain(` ${name} `)
    texts.push(output)
  }
  for (const name of [N1, N2, N3])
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
  // The CA was made for two days, so it has one whole day left. It expires long before this certificate.
  const { cert, key } = authority.sign('/CN=node', { days: 365 })
  await found(N1, { 'tls-cert': cert, 'tls-key': key, 'tls-ca': authority.cert })
  const { output } = await command(`health --tls-ca ${authority.cert}`, [N1])
  // The two processes are the node's data server and its coordinator.
  expect(output).toContain('the certificate or the CA of 2 processes expires in 1 days')
})

test.runIf(process.platform === 'linux')('a node warns if its host name resolves to loopback', async () => {
  // The resolver reads this name as 127.0.0.1, and needs no entry in /etc/hosts for it.
  await (await found(N1, { host: 'LOCALHOST' })).says('The name LOCALHOST is a loopback address here')
})
