/**
 * Tests nodes that find each other by `--peers`, as pods in Kubernetes do, and how clients reach nodes under
 * other addresses.
 *
 * Peers join in any order, so the tests call the nodes by their directories: a, b, c and so on. `idOf` gives
 * the id that the cluster has assigned, such as n1.
 *
 * A node says `REDUNDANT` when the cluster can survive the loss of any one node.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, cpSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { expect, test } from 'vitest'
import { generateSecret } from '../../runtime/security/secret.ts'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { lockDirectory } from '../../storage/directory/directory-lock.ts'
import { healthAt } from '../support/node-checks.ts'
import {
  caOf,
  clientOf,
  closeAfterTest,
  command,
  directory,
  found,
  httpPage,
  init,
  isCoordinatorRunning,
  node,
  PROGRAM,
  passwordOf,
  REDUNDANT,
  Run,
  refused,
  root,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'
import { NODE_NAMES, ThreeNodes } from '../support/three-nodes.ts'

useNodes()

const USAGE_ERROR_STATUS = 2

const idOf = (name: string) => `n${directory(name).state.number}`

/** Chooses the ports and the secret of the peers a, b and c. Returns functions that run commands for them. */
async function preparePeers() {
  const ports = await findFreePorts(2 * NODE_NAMES.length)
  const secretFile = join(root, 'secret')
  writeFileSync(secretFile, `tls.${generateSecret()}`, { mode: 0o600 })
  const httpPorts = ports.slice(0, NODE_NAMES.length)
  const dataPorts = ports.slice(NODE_NAMES.length)
  const peers = httpPorts.map((port) => `127.0.0.1:${port}`).join()
  const addressOptions = (name: string) => {
    const i = NODE_NAMES.indexOf(name)
    return { peers, 'http-port': httpPorts[i] ?? 0, port: dataPorts[i] ?? 0 }
  }
  return {
    secretFile,
    start: (name: string) => node(name, { ...addressOptions(name), 'secret-file': secretFile }),
    initAt: (name: string) => init(name, addressOptions(name)),
  }
}

/** Founds a cluster of the peers a, b and c. `runs` has their processes in this order. */
async function foundPeers() {
  const { start, initAt } = await preparePeers()
  const runs = NODE_NAMES.map(start)
  await Promise.all(runs.map((run) => run.says('all peers are empty')))
  expect(await initAt('a').status).toBe(0)
  await Promise.all(runs.map((run) => run.says(REDUNDANT)))
  return { start, runs }
}

const MANIFEST = readFileSync(join(import.meta.dirname, '../../deploy/kubernetes/statefulset.yaml'), 'utf8')
const READINESS_PATH = /readinessProbe.*path: '?([^',]+)/.exec(MANIFEST)?.[1]

/** Returns the body of a health check, or the error as text. The default is the pods' readiness probe. */
function probe(name: string, path = READINESS_PATH): Promise<string> {
  const { host, ports } = directory(name).state
  return fetch(`http://${host}:${ports['http-port']}${path}`).then((response) => response.text(), String)
}

/** Waits until all three peers pass a health check. The default is the pods' readiness probe. */
const untilAllPass = (path?: string) =>
  expect
    .poll(() => Promise.all(NODE_NAMES.map((name) => probe(name, path))))
    .toEqual(['ok\n', 'ok\n', 'ok\n'])

const readCoordinatorFile = (name: string, file: string) =>
  JSON.parse(readFileSync(join(directory(name).coordinatorPath, file), 'utf8'))

/** Makes a node's coordinator hang. Returns the function that resumes it. */
function freezeCoordinator(name: string): () => void {
  const { pid } = readCoordinatorFile(name, 'lock')
  process.kill(pid, 'SIGSTOP')
  let isFrozen = true
  const thaw = () => {
    if (isFrozen) process.kill(pid, 'SIGCONT')
    isFrozen = false
  }
  closeAfterTest({ close: async () => thaw() })
  return thaw
}

/** Runs the command that makes this node's coordinator a new ensemble of one. */
function recoverAt(name: string): Run {
  const { coordinatorPath, secretFile } = directory(name)
  const flags = ['--data', coordinatorPath, '--secret-file', secretFile]
  return new Run(['coordinator', 'recover', '--force-new-cluster', '--force', ...flags])
}

test('only one of two simultaneous `node init` commands founds a cluster; later ones fail', async () => {
  const { start, initAt, secretFile } = await preparePeers()

  // `node init` is refused until all three peers run.
  await refused(initAt('a'), 'no node waits')
  const firstPeer = start('a')
  const runs = [firstPeer, start('b')]
  await Promise.all(runs.map((run) => run.says('Waiting to join')))
  await refused(initAt('b'), 'not every peer has answered that it is empty')

  runs.push(start('c'))
  await Promise.all(runs.map((run) => run.says('all peers are empty')))
  const exitStatuses = await Promise.all(['b', 'c'].map((name) => initAt(name).status))
  expect(exitStatuses.sort(), 'one command succeeds, and the other fails').toEqual([0, 1])
  await Promise.all(runs.map((run) => run.says(REDUNDANT)))
  expect(firstPeer.output, 'peers need no join token').not.toContain('--join')
  await (await clientOf(NODE_NAMES)).put('key', 'value')
  const { clusterId } = directory('a').state
  const formerId = idOf('a')
  expect(formerId, 'the first peer is the founder').toBe('n1')

  // All stop, and the first peer loses its directory. While it is alone, it does not found a new cluster.
  await Promise.all(runs.map((run) => run.end('SIGKILL')))
  renameSync(join(root, 'a'), join(root, 'old'))
  const empty = start('a')
  await empty.says('Waiting to join')
  await refused(initAt('a'), 'not every peer has answered that it is empty')
  const b = start('b')
  start('c')
  await empty.says(`${formerId} had this address, and has lost its directory`)
  await empty.says(REDUNDANT)
  // It has joined the same cluster as a new node, the fourth.
  expect(directory('a').state).toMatchObject({ number: 4, clusterId })
  expect((await command('get key', ['a'])).output).toBe('value')

  // The old directory returns in place of the new one, and takes no part.
  await empty.end('SIGKILL')
  rmSync(join(root, 'a'), { recursive: true })
  cpSync(join(root, 'old'), join(root, 'a'), { recursive: true })
  const old = start('a')
  expect(await old.status).toBe(0)
  expect(old.output).toContain(`${formerId} was removed`)
  await refused(start('a'), `${formerId} was removed`)

  // A peer refuses to start with another secret.
  await b.end('SIGTERM')
  writeFileSync(secretFile, `tls.${generateSecret()}`)
  await refused(start('b'), 'is not the secret that this node has used')
})

test('an empty peer does not remove the node that may have the last copy', async () => {
  const { start, runs } = await foundPeers()
  expect(await command('scale --replicas 1 --yes --wait', ['a'])).toMatchObject({ status: 0 })

  // Find the node with the only copy, and let it return with an empty directory.
  const listed: { node: string; data: string }[] = JSON.parse(
    (await command('node list --json', ['a'])).output,
  )
  const holder = listed.find(({ data }) => data === 'serves c0')?.node
  const index = NODE_NAMES.findIndex((name) => idOf(name) === holder)
  const name = NODE_NAMES[index] ?? ''
  await runs[index]?.end('SIGKILL')
  renameSync(join(root, name), join(root, 'old'))
  await start(name).says(`Waiting to join: ${holder} may have the last copy of c0`)
  expect(directory(name).hasNode).toBe(false)
})

test('pods stay ready while two coordinators hang, but a restarted pod waits for its own', async () => {
  const { start, runs } = await foundPeers()
  const client = await clientOf(NODE_NAMES)
  await untilAllPass('/syncedz')
  const untilCoordinatorsAreLostAt = (name: string) =>
    expect
      .poll(async () => JSON.parse(await httpPage(name, 'http-port', '/status')).hearsCoordinators)
      .toBe(false)

  // While the other two have a majority, a pod whose coordinator hangs is not ready. So Kubernetes counts
  // it against the disruption budget. Once the majority is lost, all pods are ready again.
  const thaws = [freezeCoordinator('b')]
  await expect.poll(() => probe('b')).toBe('its coordinator: it hangs\n')
  thaws.push(freezeCoordinator('c'))
  for (const name of NODE_NAMES) await expect.poll(() => probe(name, '/syncedz')).toContain('its coordinator')
  await untilAllPass()
  await client.put('key', 'value')
  for (const thaw of thaws) thaw()
  await untilAllPass('/syncedz')

  // The data server of c returns and serves, but its coordinator cannot start. Then the majority is lost.
  await runs[NODE_NAMES.indexOf('c')]?.end('SIGTERM')
  const lock = lockDirectory(directory('c').coordinatorPath)
  closeAfterTest({ close: async () => lock.release() })
  await start('c').says('is ready')
  freezeCoordinator('b')
  await untilCoordinatorsAreLostAt('c')
  // /readyz asks only for the data server. The readiness probe also waits for the coordinator's start.
  expect(await probe('c', '/readyz')).toBe('ok\n')
  expect(await probe('c')).toBe('its coordinator: it is starting\n')
  lock.release()
  await expect.poll(() => probe('c')).toBe('ok\n')
})

test('after two lost volumes, the last pod is recovered while it runs, and only once', async () => {
  const { start, runs } = await foundPeers()
  await (await clientOf(NODE_NAMES)).put('key', 'value')
  const ensembleId = () => readCoordinatorFile('c', 'identity.json').clusterId
  const originalId = ensembleId()
  await refused(recoverAt('c'), 'the coordinators have a majority')

  // All pods die, and a and b lose their volumes. The last pod, c, restarts too, so its chain needs a reset.
  await Promise.all(runs.map((run) => run.end('SIGKILL')))
  for (const name of ['a', 'b']) renameSync(join(root, name), join(root, `lost-${name}`))
  const empty = ['a', 'b'].map(start)
  const last = start('c')
  await Promise.all(empty.map((run) => run.says('does not reach the coordinators')))
  await refused(recoverAt('a'), 'no running node has its coordinator', USAGE_ERROR_STATUS)

  // Imitate a recovery command that is killed: it holds the lock and asks the node to pause its coordinator.
  // Then its lock ends, but its request file stays. The node must resume the same coordinator.
  const folder = join(directory('c').path, 'recovery')
  const lock = lockDirectory(folder)
  writeFileSync(join(folder, 'requested'), '')
  await expect.poll(() => isCoordinatorRunning('c')).toBe(false)
  await refused(recoverAt('c'), 'is in use by process')
  lock.release()
  await expect.poll(() => isCoordinatorRunning('c')).toBe(true)
  expect(ensembleId()).toEqual(originalId)

  // The recovery creates a new ensemble, so a second one is refused.
  const recovery = recoverAt('c')
  expect(await recovery.status, recovery.output).toBe(0)
  const recoveredId = ensembleId()
  expect(recoveredId).not.toEqual(originalId)
  await refused(recoverAt('c'), 'the coordinators have a majority')

  // After the reset, the empty pods join.
  await expect
    .poll(() => command(`chain reset c0 --to ${idOf('c')} --yes`, ['c']))
    .toMatchObject({ status: 0 })
  await Promise.all(empty.map((run) => run.says(REDUNDANT)))

  // A restart does not repeat the recovery.
  await last.end('SIGTERM')
  await start('c').says(REDUNDANT)
  expect(ensembleId()).toEqual(recoveredId)
  expect((await command('get key', ['a'])).output).toBe('value')
})

test('a node starts with the file modes and the Service variables that Kubernetes sets', async () => {
  await (await found('a')).end('SIGTERM')
  const { secretFile } = directory('a')
  // Kubernetes opens a volume's files to the group (fsGroup), and sets variables for each Service.
  chmodSync(secretFile, 0o660)
  const serviceVariables =
    'export CATENARY_PORT=tcp://10.96.0.7:6379 CATENARY_REDIS_PORT=tcp://10.96.0.8:6379'
  const run = new Run(['node', '--data', directory('a').path, '--host', '127.0.0.1'], serviceVariables)
  await run.says('is ready')
  expect(statSync(secretFile).mode & 0o777).toBe(0o600)

  // A secret that everybody can read is still refused.
  await run.end('SIGTERM')
  chmodSync(secretFile, 0o644)
  await refused(node('a'), 'other users of this machine can read it')
})

test('the certificates of both processes include the names of --tls-names', async () => {
  expect(await init('a').status).toBe(0)
  await refused(
    node('a', { 'tls-names': 'no name' }),
    '--tls-names: "no name" is neither',
    USAGE_ERROR_STATUS,
  )
  await node('a', { 'tls-names': 'store.example,*.pods.example,192.0.2.7' }).says('is ready')
  const { ports } = directory('a').state
  // Rejects unless the certificate has `servername`. Resolves to whether it also has the IP address.
  const handshake = (port: number, servername: string) => {
    const socket = connectTls({ host: '127.0.0.1', port, servername, ...caOf('a') })
    return once(socket, 'secureConnect')
      .then(() => ({ hasIp: socket.getPeerX509Certificate()?.checkIP('192.0.2.7') === '192.0.2.7' }))
      .finally(() => socket.destroy())
  }
  // The first port belongs to the data server's process, and the second to the coordinator's.
  for (const port of [ports['redis-port'], ports['coordinator-port']]) {
    expect(await handshake(port, 'store.example')).toEqual({ hasIp: true })
    expect(await handshake(port, 'a.pods.example')).toEqual({ hasIp: true })
    await expect(handshake(port, 'other.example')).rejects.toThrow('altnames')
  }
})

test('replicas spread to new machines, and health reports a machine that still has several', async () => {
  await found('a')
  const token = await tokenOf('a')
  for (const name of ['b', 'c']) await node(name, { join: token }).says('is ready')
  const health = () => healthAt('a')
  // A cluster on a single machine is only noted. With two machines, uneven copies count as a problem.
  await expect.poll(health).toMatch(/All copies of the data are on one machine\.\nall is well/)
  await node('d', { join: token, host: '127.0.0.2' }).says('is ready')
  await expect.poll(health).toMatch(/! c0 has 2 of its 3 copies on the machine 127.0.0.1.*\n1 to look at/)
  // With a third machine, each copy gets its own.
  await node('e', { join: token, host: '127.0.0.3' }).says('is ready')
  await expect.poll(health).toContain('all is well')
})

test('health reports that a node of another cluster has taken the address of a dead node', async () => {
  await found('a')
  const token = await tokenOf('a')
  await node('b', { join: token }).says('is ready')
  const c = node('c', { join: token })
  await c.says(REDUNDANT)
  await c.end('SIGKILL')
  await found('other', directory('c').state.ports)
  await expect
    .poll(() => healthAt('a'))
    .toContain(`! ${idOf('c')} at 127.0.0.1 has lost its address to a node of another cluster`)
})

// Only root may create the network namespace.
test.runIf(process.getuid?.() === 0)('commands work through one forwarded port', async () => {
  const nodes = await ThreeNodes.start()
  await nodes.untilServing(NODE_NAMES)

  // The commands run in a network namespace without any route. Two forwarders, joined by a Unix socket, lead
  // from its port 7001, which is the default of a URL, to node c.
  const socket = join(root, 'a', 'socket')
  const valueFile = join(root, 'a', 'value')
  const backup = join(root, 'a', 'backup')
  const forward = (from: string, to: string) =>
    `net.createServer((near) => stream.pipeline(near, net.connect(${to}), near, () => {})).listen(${from})`
  const portOfC = directory('c').state.ports.port
  const outerForwarder = forward(`'${socket}'`, `${portOfC}, '${nodes.hostOf('c')}'`)
  new Run([outerForwarder], ':', '--eval') // runs `node --eval` until the test ends

  writeFileSync(valueFile, randomBytes(500_000).toString('hex')) // 1,000,000 characters
  const asApp = `--url catenarys://app:${passwordOf('app')}@127.0.0.1`
  const script = `
    ip link set lo up
    "$0" --eval "${forward('7001', `'${socket}'`)}" &
    trap "kill $!" EXIT
    catenary() { "$0" ${PROGRAM} "$@"; }
    for key in 1 2 3 4 5; do catenary put $key - ${asApp} < ${valueFile}; done
    catenary get 3 ${asApp} | cmp - ${valueFile}
    catenary login catenarys://admin@127.0.0.1 --password-file ${directory('a').passwordFile('admin')}
    catenary health --timeout 20s
    catenary node list
    catenary backup ${backup}
    catenary backup verify ${backup}`

  // The shell gets Node.js as $1 and the script as $2. So $0 is Node.js inside the script.
  const run = new Run([], 'exec unshare --net bash -ec "$2" "$1"', script)
  expect(await run.status, run.output).toBe(0)
  expect(run.output).toMatch(new RegExp(`all is well.*${idOf('c')} .* serves c0`, 's'))
})
