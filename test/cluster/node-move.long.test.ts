/**
 * Nodes get new addresses by `catenary node move`, and keep their data.
 *
 * A test names its nodes by their directories: a, b, c and so on. The cluster names them n1, n2, n3, in the
 * order in which they join.
 */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { CertificateAuthority } from '../support/certificates.ts'
import { startWriter, untilHealthy } from '../support/node-checks.ts'
import {
  addressOf,
  clientOf,
  command,
  directory,
  found,
  move,
  node,
  REDUNDANT,
  type Run,
  refused,
  root,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

const NAMES = ['a', 'b', 'c'] as const
const oldHost = (name: string) => `127.0.0.${'abc'.indexOf(name) + 1}`
const newHost = (name: string) => `127.0.1.${'abc'.indexOf(name) + 1}`
/** The value of `--nodes` that tells a node the new host of every node. */
const ALL_NEW_HOSTS = NAMES.map((name, i) => `n${i + 1}=${newHost(name)}`).join(',')

async function startThreeNodes(): Promise<[Run, Run, Run]> {
  const a = await found('a')
  const b = node('b', { join: await tokenOf('a'), host: oldHost('b') })
  await b.says('is ready')
  const c = node('c', { join: await tokenOf('a'), host: oldHost('c') })
  await c.says(REDUNDANT)
  return [a, b, c]
}

async function expectMove(name: string, options: Parameters<typeof move>[1]): Promise<void> {
  const run = move(name, options)
  expect(await run.status).toBe(0)
  expect(run.output).toContain('now has the address')
}

/** Copies a directory as it would be on another machine, where its locks mean nothing. */
const copyDirectory = (from: string, to: string) =>
  cpSync(join(root, from), join(root, to), { recursive: true, filter: (file) => !/\/lock$/.test(file) })

/** Waits until the roster, the ensemble and every directory have these hosts, and nothing is pending. */
async function untilSettled(names: readonly string[], hosts: readonly string[]): Promise<void> {
  for (const name of names)
    await expect
      .poll(() => directory(name).state)
      .toMatchObject({
        coordinators: hosts.map((host) => ({ host })),
        movedCoordinators: [],
        movedFrom: null,
      })
  await untilHealthy(names[0] ?? '')
  const listed = JSON.parse((await command('node list --json', names)).output)
  expect(listed).toMatchObject(hosts.map((host) => ({ host, data: 'serves c0' })))
}

test('each node moves in turn while a client writes, and an outdated directory is refused', async () => {
  const [a, b, c] = await startThreeNodes()
  const checkWrites = await startWriter('a')

  // A move needs a stopped node, the command `node move`, and an address that no other node has.
  await refused(move('a', { host: newHost('a') }), 'is in use by process')
  await a.end('SIGTERM')
  await refused(node('a', { host: newHost('a') }), 'run `catenary node move`')
  await refused(move('a', { host: oldHost('b'), ...directory('b').state.ports }), 'two nodes would have')

  // A wrong address is noticed before the cluster gets it.
  await expectMove('a', { host: '192.0.2.1' })
  await refused(node('a', { host: '192.0.2.1' }), 'is not an address of this machine')
  await expectMove('a', { host: newHost('a') })
  await node('a', { host: newHost('a') }).says(REDUNDANT)
  await untilSettled(NAMES, [newHost('a'), oldHost('b'), oldHost('c')])

  // The directory of a killed node goes to another machine, while the node is still registered.
  await b.end('SIGKILL')
  await expect.poll(async () => (await command('node list', ['a'])).output).toMatch(/n2 .* down\W*$/m)
  copyDirectory('b', 'b2')
  const [peerPort = 0] = await findFreePorts(1)
  await expectMove('b2', { host: newHost('b'), 'peer-port': peerPort })
  const b2 = node('b2', { host: newHost('b') })
  await b2.says(REDUNDANT)
  await untilSettled(['a', 'b2', 'c'], [newHost('a'), newHost('b'), oldHost('c')])

  // The directory that was left behind can neither start nor move.
  await b2.end('SIGTERM')
  await refused(node('b', { host: oldHost('b') }), `n2 has moved to ${newHost('b')}`)
  await refused(move('b', { host: '127.0.1.9' }), `n2 has moved to ${newHost('b')}`)
  await node('b2', { host: newHost('b') }).says(REDUNDANT)

  // The two coordinators that have moved are the majority now.
  await c.end('SIGTERM')
  await expectMove('c', { host: newHost('c') })
  await node('c', { host: newHost('c') }).says(REDUNDANT)
  await untilSettled(['a', 'b2', 'c'], NAMES.map(newHost))
  await checkWrites('c')
})

test('all nodes move at once after a kill, although one comes late and the others crash meanwhile', async () => {
  const runs = await startThreeNodes()
  await (await clientOf(['a'])).put('first', '1')
  await Promise.all(runs.map((run) => run.end('SIGKILL')))

  // A wrong list of nodes is refused, and an incomplete one causes a warning.
  await refused(move('a', { host: newHost('b'), nodes: ALL_NEW_HOSTS }), 'this directory belongs to n1')
  await refused(move('a', { host: newHost('a'), nodes: 'n7=127.0.1.7' }), 'that this one knows: n1, n2, n3')
  await refused(move('a', { host: newHost('a'), nodes: 'n2=192.0.2.2' }), 'is a loopback address')
  const incomplete = move('a', { host: newHost('a'), nodes: `n2=${newHost('b')}` })
  expect(await incomplete.status).toBe(0)
  expect(incomplete.output).toContain(`does not name n3, so this node still looks for it at ${oldHost('c')}`)
  expect(incomplete.output).toContain('delete the old one')

  await Promise.all(NAMES.map((name) => expectMove(name, { host: newHost(name), nodes: ALL_NEW_HOSTS })))
  const start = (name: string) => node(name, { host: newHost(name) })

  // Nodes a and b enter their new addresses into the ensemble, and are killed before c has started.
  const firstTwo = [start('a'), start('b')]
  await Promise.all(firstTwo.map((run) => run.says('is ready')))
  await (await clientOf(['a'])).put('second', '2')
  await expect.poll(() => directory('a').state.movedCoordinators).toHaveLength(1)
  await Promise.all(firstTwo.map((run) => run.end('SIGKILL')))
  const restarted = [start('a'), start('c')]
  await expect.poll(() => directory('a').state.movedCoordinators).toEqual([])
  restarted.push(start('b'))
  await untilSettled(NAMES, NAMES.map(newHost))

  // The new addresses survive another kill of all nodes.
  await Promise.all(restarted.map((run) => run.end('SIGKILL')))
  await Promise.all(NAMES.map((name) => start(name).says(REDUNDANT)))
  const values = await (await clientOf(['c'])).getMany(['first', 'second'])
  expect(values.map((value) => value?.text())).toEqual(['1', '2'])
})

test('clients and commands prefer the moved nodes to nodes that run on the old directories', async () => {
  const runs = await startThreeNodes()
  await Promise.all(runs.map((run) => run.end('SIGTERM')))

  // The copies a2, b2 and c2 move. Then two of the old directories start, and form a majority of their own.
  for (const name of NAMES) copyDirectory(name, `${name}2`)
  await Promise.all(
    NAMES.map((name) => expectMove(`${name}2`, { host: newHost(name), nodes: ALL_NEW_HOSTS })),
  )
  await Promise.all(NAMES.map((name) => node(`${name}2`, { host: newHost(name) }).says(REDUNDANT)))
  await Promise.all(['a', 'b'].map((name) => node(name, { host: oldHost(name) }).says('is ready')))

  // Each client knows an old and a moved node. All increments must reach the moved nodes.
  const results: number[] = []
  for (let i = 0; i < 10; i++) {
    const client = await clientOf(i % 2 === 0 ? ['a', 'a2'] : ['a2', 'a'])
    results.push(Number(await client.increment('counter')))
  }
  expect(results).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  expect(await (await clientOf(['a'])).get('counter')).toBeNull()

  // Commands choose the moved nodes, too, and health reports the old ones.
  expect(await command('settings --auto-compact off', ['a', 'a2'])).toMatchObject({ status: 0 })
  expect((await command('settings', ['a2'])).output).toMatch(/auto-compact\W+off/)
  expect((await command('health', ['a', 'a2'])).output).toContain(`answers at ${addressOf('a')}`)
})

test('the only voter of two nodes with TLS moves, and the learner stays where it is', async () => {
  const authority = new CertificateAuthority()
  const { cert, key } = authority.sign('/CN=node')
  const tls = { 'tls-cert': cert, 'tls-key': key, 'tls-ca': authority.cert }
  const a = await found('a', tls)
  const b = node('b', { ...tls, join: await tokenOf('a') })
  await b.says('2 of 3 copies')
  await (await clientOf(['a'], { ca: authority.pem })).put('key', 'value')
  await b.end('SIGTERM')
  await a.end('SIGTERM')

  // Only node a gets a new address. Node b is told about it.
  const [peerPort = 0, clientPort = 0] = await findFreePorts(2)
  const nodes = `n1=localhost:${peerPort}:${clientPort}`
  await expectMove('a', {
    ...tls,
    host: 'localhost',
    'peer-port': peerPort,
    'coordinator-port': clientPort,
    nodes,
  })
  await expectMove('b', { nodes }) // a node remembers its certificates
  node('a', { ...tls, host: 'localhost' })
  await node('b').says('2 of 3 copies')

  await node('c', { ...tls, join: await tokenOf('a') }).says(REDUNDANT)
  expect((await (await clientOf(['c'], { ca: authority.pem })).get('key'))?.text()).toBe('value')
  authority.remove()
})

test('a copy that is given a new address while its original runs is refused for good, and harms nothing', async () => {
  const [a, b, c] = await startThreeNodes()
  await a.end('SIGTERM')

  // Two of the copies get their new address before the original restarts.
  for (const name of ['moved', 'unmoved', 'unmoved-without-majority', 'moved-without-majority'])
    copyDirectory('a', name)
  await expectMove('moved', { host: newHost('a') })
  await expectMove('moved-without-majority', { host: newHost('a'), nodes: ALL_NEW_HOSTS })

  const original = node('a')
  await original.says(REDUNDANT)
  const checkWrites = await startWriter('b')
  await refused(move('unmoved', { host: newHost('a') }), 'this is a clone of n1')
  await refused(node('moved', { host: newHost('a') }), 'this is a clone of n1')

  // A service manager starts the clone again while the original restarts.
  await original.end('SIGTERM')
  await refused(node('moved', { host: newHost('a') }), 'this is a clone of n1')
  await node('a').says(REDUNDANT)
  await checkWrites('a')
  expect(directory('b').state.coordinators.map(({ host }) => host)).toEqual(NAMES.map(oldHost))
  expect((await command('node list', ['b'])).output).toMatch(/n1 .* 127.0.0.1 .* serves c0/)

  // The clones are also refused when the coordinators have no majority, and cannot say that n1 runs.
  await b.end('SIGTERM')
  await c.end('SIGTERM')
  await refused(
    move('unmoved-without-majority', { host: newHost('a'), nodes: ALL_NEW_HOSTS }),
    'this is a clone of n1',
  )
  await refused(node('moved-without-majority', { host: newHost('a') }), 'this is a clone of n1')
})
