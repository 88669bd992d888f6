/**
 * Nodes get new addresses by `catenary node move`, and keep their data.
 *
 * A node says `REDUNDANT` when the cluster can survive the loss of any one node.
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

/** The directories of the nodes n1, n2 and so on. The cluster numbers its nodes in the order of joining. */
const [N1, N2, N3] = ['a', 'b', 'c']
const NODES = [N1, N2, N3]

const oldHost = (name: string) => `127.0.0.${NODES.indexOf(name) + 1}`
const newHost = (name: string) => `127.0.1.${NODES.indexOf(name) + 1}`
/** Names the copy of a node's directory that goes to the new host. */
const copyOf = (name: string) => `${name}2`
/** The value of `--nodes` that tells a node the new host of every node. */
const ALL_NEW_HOSTS = NODES.map((name, i) => `n${i + 1}=${newHost(name)}`).join(',')

async function startThreeNodes(): Promise<[Run, Run, Run]> {
  const n1 = await found(N1)
  const n2 = node(N2, { join: await tokenOf(N1), host: oldHost(N2) })
  await n2.says('is ready')
  const n3 = node(N3, { join: await tokenOf(N1), host: oldHost(N3) })
  await n3.says(REDUNDANT)
  return [n1, n2, n3]
}

/** Runs `catenary node move` on a directory, which must succeed. It does not start the node. */
async function expectMove(name: string, options: Parameters<typeof move>[1]): Promise<void> {
  const run = move(name, options)
  expect(await run.status).toBe(0)
  expect(run.output).toContain('now has the address')
}

/** Copies a directory as it would be on another machine, where its locks mean nothing. */
const copyDirectory = (from: string, to: string) =>
  cpSync(join(root, from), join(root, to), { recursive: true, filter: (file) => !/\/lock$/.test(file) })

/** Waits until the roster, the ensemble and every directory have these hosts, and nothing is pending. */
async function untilHostsAre(names: readonly string[], hosts: readonly string[]): Promise<void> {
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
  const [n1, n2, n3] = await startThreeNodes()
  const checkWrites = await startWriter(N1)

  // A move needs a stopped node, the command `node move`, and an address that no other node has.
  await refused(move(N1, { host: newHost(N1) }), 'is in use by process')
  await n1.end('SIGTERM')
  await refused(node(N1, { host: newHost(N1) }), 'run `catenary node move`')
  await refused(move(N1, { host: oldHost(N2), ...directory(N2).state.ports }), 'two nodes would have')

  // A wrong address is noticed before the cluster gets it.
  await expectMove(N1, { host: '192.0.2.1' }) // no machine has this address (RFC 5737)
  await refused(node(N1, { host: '192.0.2.1' }), 'is not an address of this machine')
  await expectMove(N1, { host: newHost(N1) })
  await node(N1, { host: newHost(N1) }).says(REDUNDANT)
  await untilHostsAre(NODES, [newHost(N1), oldHost(N2), oldHost(N3)])

  // The directory of a killed node goes to another machine, while the node is still registered.
  await n2.end('SIGKILL')
  // The last column of `node list` is the state of the coordinator.
  await expect.poll(async () => (await command('node list', [N1])).output).toMatch(/n2 .* down\W*$/m)
  copyDirectory(N2, copyOf(N2))
  const [peerPort = 0] = await findFreePorts(1)
  await expectMove(copyOf(N2), { host: newHost(N2), 'peer-port': peerPort })
  const movedN2 = node(copyOf(N2), { host: newHost(N2) })
  await movedN2.says(REDUNDANT)
  await untilHostsAre([N1, copyOf(N2), N3], [newHost(N1), newHost(N2), oldHost(N3)])

  // The directory that was left behind can neither start nor move.
  await movedN2.end('SIGTERM')
  await refused(node(N2, { host: oldHost(N2) }), `n2 has moved to ${newHost(N2)}`)
  await refused(move(N2, { host: '127.0.1.9' }), `n2 has moved to ${newHost(N2)}`)
  await node(copyOf(N2), { host: newHost(N2) }).says(REDUNDANT)

  // The two coordinators that have moved are the majority now.
  await n3.end('SIGTERM')
  await expectMove(N3, { host: newHost(N3) })
  await node(N3, { host: newHost(N3) }).says(REDUNDANT)
  await untilHostsAre([N1, copyOf(N2), N3], NODES.map(newHost))
  await checkWrites(N3)
})

test('all nodes move at once, although one starts late and the others crash meanwhile', async () => {
  const runs = await startThreeNodes()
  await (await clientOf([N1])).put('first', '1')
  await Promise.all(runs.map((run) => run.end('SIGKILL')))

  // A wrong list of nodes is refused, and an incomplete one causes a warning.
  await refused(move(N1, { host: newHost(N2), nodes: ALL_NEW_HOSTS }), 'this directory belongs to n1')
  await refused(move(N1, { host: newHost(N1), nodes: 'n7=127.0.1.7' }), 'that this one knows: n1, n2, n3')
  // n2 could not reach a loopback address of n1 from another machine.
  await refused(move(N1, { host: newHost(N1), nodes: 'n2=192.0.2.2' }), 'is a loopback address')
  const incomplete = move(N1, { host: newHost(N1), nodes: `n2=${newHost(N2)}` })
  expect(await incomplete.status).toBe(0)
  expect(incomplete.output).toContain(`does not name n3, so this node still looks for it at ${oldHost(N3)}`)
  expect(incomplete.output).toContain('delete the old one')

  await Promise.all(NODES.map((name) => expectMove(name, { host: newHost(name), nodes: ALL_NEW_HOSTS })))
  const start = (name: string) => node(name, { host: newHost(name) })

  // n1 and n2 enter their new addresses into the ensemble, and are killed before n3 has started.
  const firstTwo = [start(N1), start(N2)]
  await Promise.all(firstTwo.map((run) => run.says('is ready')))
  await (await clientOf([N1])).put('second', '2')
  // `movedCoordinators` lists the moves that the ensemble does not have yet. Only that of n3 is left.
  await expect.poll(() => directory(N1).state.movedCoordinators).toHaveLength(1)
  await Promise.all(firstTwo.map((run) => run.end('SIGKILL')))
  const restarted = [start(N1), start(N3)]
  await expect.poll(() => directory(N1).state.movedCoordinators).toEqual([])
  restarted.push(start(N2))
  await untilHostsAre(NODES, NODES.map(newHost))

  // The new addresses survive another kill of all nodes.
  await Promise.all(restarted.map((run) => run.end('SIGKILL')))
  await Promise.all(NODES.map((name) => start(name).says(REDUNDANT)))
  const values = await (await clientOf([N3])).getMany(['first', 'second'])
  expect(values.map((value) => value?.text())).toEqual(['1', '2'])
})

test('clients and commands prefer the moved nodes to nodes that run on the old directories', async () => {
  const runs = await startThreeNodes()
  await Promise.all(runs.map((run) => run.end('SIGTERM')))

  // Copies of all nodes move. Then two of the old directories start, and form a majority of their own.
  for (const name of NODES) copyDirectory(name, copyOf(name))
  await Promise.all(
    NODES.map((name) => expectMove(copyOf(name), { host: newHost(name), nodes: ALL_NEW_HOSTS })),
  )
  await Promise.all(NODES.map((name) => node(copyOf(name), { host: newHost(name) }).says(REDUNDANT)))
  await Promise.all([N1, N2].map((name) => node(name, { host: oldHost(name) }).says('is ready')))

  // Each client knows an old and a moved node. All increments must reach the moved nodes.
  const results: number[] = []
  for (let i = 0; i < 10; i++) {
    const client = await clientOf(i % 2 === 0 ? [N1, copyOf(N1)] : [copyOf(N1), N1])
    results.push(Number(await client.increment('counter')))
  }
  expect(results).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  const clientOfOldNodes = await clientOf([N1])
  expect(await clientOfOldNodes.get('counter')).toBeNull()

  // Commands choose the moved nodes, too, and health reports the old ones.
  expect(await command('settings --auto-compact off', [N1, copyOf(N1)])).toMatchObject({ status: 0 })
  expect((await command('settings', [copyOf(N1)])).output).toMatch(/auto-compact\W+off/)
  expect((await command('health', [N1, copyOf(N1)])).output).toContain(`answers at ${addressOf(N1)}`)
})

test('the only voter of two nodes with TLS moves, and the learner stays where it is', async () => {
  const authority = new CertificateAuthority()
  const { cert, key } = authority.sign('/CN=node')
  const tls = { 'tls-cert': cert, 'tls-key': key, 'tls-ca': authority.cert }
  const n1 = await found(N1, tls)
  const n2 = node(N2, { ...tls, join: await tokenOf(N1) })
  await n2.says('2 of 3 copies')
  await (await clientOf([N1], { ca: authority.pem })).put('key', 'value')
  await n2.end('SIGTERM')
  await n1.end('SIGTERM')

  // Only n1 gets a new address, and n2 is told about it.
  const [peerPort = 0, clientPort = 0] = await findFreePorts(2)
  const nodes = `n1=localhost:${peerPort}:${clientPort}`
  await expectMove(N1, {
    ...tls,
    host: 'localhost',
    'peer-port': peerPort,
    'coordinator-port': clientPort,
    nodes,
  })
  await expectMove(N2, { nodes }) // a node remembers its certificates
  node(N1, { ...tls, host: 'localhost' })
  await node(N2).says('2 of 3 copies')

  await node(N3, { ...tls, join: await tokenOf(N1) }).says(REDUNDANT)
  expect((await (await clientOf([N3], { ca: authority.pem })).get('key'))?.text()).toBe('value')
  authority.remove()
})

test('a copy with a new address is refused for good if its original runs, and harms nothing', async () => {
  const [n1, n2, n3] = await startThreeNodes()
  await n1.end('SIGTERM')

  // n1 is copied four times. The "moved" copies get their new address before the original restarts, and
  // the "unmoved" ones try that later. The "without-majority" copies are kept for the last step.
  for (const name of ['moved', 'unmoved', 'unmoved-without-majority', 'moved-without-majority'])
    copyDirectory(N1, name)
  await expectMove('moved', { host: newHost(N1) })
  await expectMove('moved-without-majority', { host: newHost(N1), nodes: ALL_NEW_HOSTS })

  const original = node(N1)
  await original.says(REDUNDANT)
  const checkWrites = await startWriter(N2)
  await refused(move('unmoved', { host: newHost(N1) }), 'this is a clone of n1')
  await refused(node('moved', { host: newHost(N1) }), 'this is a clone of n1')

  // A service manager starts the clone again while the original restarts.
  await original.end('SIGTERM')
  await refused(node('moved', { host: newHost(N1) }), 'this is a clone of n1')
  await node(N1).says(REDUNDANT)
  await checkWrites(N1)
  expect(directory(N2).state.coordinators.map(({ host }) => host)).toEqual(NODES.map(oldHost))
  expect((await command('node list', [N2])).output).toMatch(/n1 .* 127.0.0.1 .* serves c0/)

  // The clones are also refused when the coordinators have no majority, and cannot say that n1 runs.
  await n2.end('SIGTERM')
  await n3.end('SIGTERM')
  await refused(
    move('unmoved-without-majority', { host: newHost(N1), nodes: ALL_NEW_HOSTS }),
    'this is a clone of n1',
  )
  await refused(node('moved-without-majority', { host: newHost(N1) }), 'this is a clone of n1')
})
