/**
 * Tests `catenary node` with real processes, on loopback and free ports.
 *
 * A node says `REDUNDANT` when the cluster can survive the loss of any one node.
 */
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { readEnsembleAndRoster } from '../../server/node/roster.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { CertificateAuthority } from '../support/certificates.ts'
import { joinTokenIn } from '../support/join-token.ts'
import { healthAt } from '../support/node-checks.ts'
import {
  clientOf,
  command,
  directory,
  files,
  found,
  init,
  node,
  passwordOf,
  REDUNDANT,
  Run,
  refused,
  rolesAt,
  root,
  sessionAt,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

/** The directories of the nodes n1, n2 and so on. The cluster numbers its nodes in the order of joining. */
const [N1, N2, N3, N4] = ['a', 'b', 'c', 'd']

/** Lists the coordinators, such as "n1 voter". ZooKeeper's own words are "participant" and "observer". */
async function listCoordinators(through: string): Promise<string[] | undefined> {
  const roles = await rolesAt(through)
  return roles?.map((role) => `n${role}`.replace('participant', 'voter').replace('observer', 'learner'))
}

test('a cluster grows, replaces its first node, and survives a kill of all nodes', async () => {
  // The first node prints how to join, but no password and no token.
  const founding = init(N1)
  expect(await founding.status).toBe(0)
  const token = joinTokenIn(founding.output)
  const n1 = node(N1)
  await n1.says('--join <token>')
  expect(n1.output).not.toContain('cat1_')
  expect(n1.output).not.toMatch(/warning: c0/)
  expect(n1.output).not.toContain(passwordOf('admin'))
  await (await clientOf([N1])).put('first', '1')

  // A second node adds a copy, but no vote.
  const n2 = node(N2, { join: token })
  await n2.says('2 of 3 copies of the data, 1 of 3 voting coordinators. Not redundant')
  expect(await listCoordinators(N1)).toEqual(['n1 voter', 'n2 learner'])
  await expect.poll(() => healthAt(N2)).toContain('not redundant: that needs 3 voting members, not 1')

  // Two nodes join at the same moment, through different nodes. One becomes a member, and the other a spare.
  // Either of them may get the lower number, so the test treats n3 and n4 alike.
  const [n3, n4] = [node(N3, { join: token }), node(N4, { join: await tokenOf(N2) })]
  await Promise.all([n3.says(REDUNDANT), n4.says(REDUNDANT)])
  expect([n3, n4].filter(({ output }) => output.includes('as a spare'))).toHaveLength(1)
  expect(await listCoordinators(N2)).toEqual(['n1 voter', 'n2 voter', expect.stringMatching(/^n[34] voter$/)])

  // The first node dies. n2 must go on, although it was started with only that coordinator's address.
  await n1.end('SIGKILL')
  await (await clientOf([N2, N3, N4])).put('second', '2')
  await n2.says('3 of 3 copies of the data, 2 of 3 voting coordinators')

  // When the dead coordinator is removed, the spare gets its vote.
  await withTemporarySession(sessionAt(N2), (client) => client.reconfig({ leaving: '1' }))
  await expect.poll(() => listCoordinators(N2)).toEqual(['n2 voter', 'n3 voter', 'n4 voter'])

  // All nodes are killed, and return with their data.
  await Promise.all([n2, n3, n4].map((run) => run.end('SIGKILL')))
  const restarted = [node(N4), node(N3, { join: token }), node(N2)]
  await Promise.all(restarted.map((run) => run.says(REDUNDANT)))
  const values = await (await clientOf([N2, N3, N4])).getMany(['first', 'second'])
  expect(values.map((value) => value?.text())).toEqual(['1', '2'])

  // The first node returns as a spare, and prints no join token (cat1_...) now.
  const returned = node(N1)
  await returned.says('was removed from the ensemble')
  await returned.says('as a spare')
  expect(returned.output).not.toContain('cat1_')
  for (const run of [returned, ...restarted]) expect(await run.end('SIGTERM')).toBe(0)
})

test('a node that is refused changes neither the cluster nor its own directory', async () => {
  const [, other] = await Promise.all([found(N1), found('other')])
  const token = await tokenOf(N1)
  const expiredTtlMs = -2000
  const expired = await tokenOf(N1, expiredTtlMs)
  const tokenOfStoppedCluster = await tokenOf('other')
  const n2 = node(N2, { join: token })
  await n2.says('is ready')
  await Promise.all([n2.end('SIGTERM'), other.end('SIGTERM')])
  const before = {
    cluster: await withTemporarySession(sessionAt(N1), readEnsembleAndRoster),
    n2: files(N2),
    other: files('other'),
  }

  // 'new' is a directory that does not exist, and 'other' holds the node of another cluster.
  await refused(node('new', { join: token.slice(0, -3) }), 'cut off')
  await refused(node('new', { join: expired }), 'has expired')
  await refused(node('new', { join: tokenOfStoppedCluster }), 'cannot reach the node')
  await refused(node('new', { join: token, host: '0.0.0.0' }), 'is a wildcard, to which nobody can connect')
  await refused(node('new', { join: token, host: '127.0.1' }), 'is not a whole IP address')
  await refused(node('new', { join: token, host: '192.0.2.1' }), 'is not an address of this machine')
  await refused(node('new', { join: token, port: directory(N1).state.ports.port }), 'is in use')
  await refused(node('new', { join: token, ...directory(N2).state.ports }), 'is the address of n2')
  await refused(node('other', { join: token }), 'another cluster')
  await refused(node(N2, { host: 'localhost' }), 'catenary node move')
  await refused(node(N1), 'is in use by process')
  await refused(node('new'), 'no token was given')
  await refused(init(N2), 'has a node already')

  expect(existsSync(join(root, 'new'))).toBe(false)
  const cluster = await withTemporarySession(sessionAt(N1), readEnsembleAndRoster)
  expect({ cluster, n2: files(N2), other: files('other') }).toEqual(before)

  // Pretend that n2 crashed just after it entered itself into the roster. It needs no valid token to go on.
  directory(N2).update({ number: null, coordinator: 'none' })
  await node(N2, { join: expired }).says('Node n2 is ready')
})

test('SIGHUP ends neither a node nor its coordinator', async () => {
  const run = await found(N1)
  const coordinatorPid = () => JSON.parse(readFileSync(join(root, N1, 'coordinator/lock'), 'utf8')).pid
  const pid = coordinatorPid()
  run.child.kill('SIGHUP')
  process.kill(pid, 'SIGHUP')
  expect(await command('put key value', [N1])).toMatchObject({ status: 0 })
  expect(await rolesAt(N1)).toEqual(['1 participant'])
  expect(coordinatorPid()).toBe(pid)
  expect(await run.end('SIGTERM')).toBe(0)
})

test('the command of the systemd unit founds nothing in an empty directory', async () => {
  const unit = readFileSync(join(import.meta.dirname, '../../deploy/systemd/catenary.service'), 'utf8')
  const [execLine = '', ...otherExecLines] = unit.match(/^Exec.*/gm) ?? []
  expect(otherExecLines).toEqual([])
  const words = execLine.split('/dist/cli/main.js ')[1]?.split(' ') ?? []
  const data = join(root, 'empty')
  mkdirSync(data) // systemd creates the StateDirectory
  const args = words.map((word) => (word === '/var/lib/catenary' ? data : word))
  expect(args).toContain(data)
  await refused(new Run(args, 'export CATENARY_HOST=127.0.0.1'), 'no token was given')
  expect(files('empty')).toEqual([])
})

test('a learner gets no vote while another is dead, and a killed coordinator is started again', async () => {
  const n1 = await found(N1)
  const token = await tokenOf(N1)
  const n2 = node(N2, { join: token })
  await n2.says('is ready')
  await n2.end('SIGKILL')
  const n3 = node(N3, { join: token })
  await n3.says('2 of 3 copies of the data, 1 of 3 voting')
  await expect.poll(() => listCoordinators(N1)).toEqual(['n1 voter', 'n2 learner', 'n3 learner'])

  // Kill only the coordinator process of n1.
  const lock = join(directory(N1).coordinatorPath, 'lock')
  process.kill(JSON.parse(readFileSync(lock, 'utf8')).pid, 'SIGKILL')
  await n1.says('the coordinator exited, and is being restarted')
  await (await clientOf([N1, N3])).put('key', 'value')
  expect(await listCoordinators(N1)).toEqual(['n1 voter', 'n2 learner', 'n3 learner'])
  // When the dead learner returns, both learners get their votes.
  await node(N2).says(REDUNDANT)
})

test('nodes with TLS wait for their token in a file; a foreign certificate is refused', async () => {
  const [authority, foreign] = [new CertificateAuthority(), new CertificateAuthority()]
  const tlsOf = (signer: CertificateAuthority) => {
    const { cert, key } = signer.sign('/CN=node')
    return { 'tls-cert': cert, 'tls-key': key, 'tls-ca': authority.cert }
  }
  const tls = tlsOf(authority)
  const file = join(root, 'token')

  const waitingNodes = [N2, N3].map((name) => node(name, { ...tls, 'join-file': file }))
  await waitingNodes[0]?.says('Waiting to join')
  expect(await init(N1, tls).status).toBe(0)
  await node(N1, { ...tls, 'token-file': file }).says(REDUNDANT)
  await (await clientOf([N2], { ca: authority.pem })).put('key', 'value')

  // A node only writes its --token-file. It reads a token from its --join-file.
  await refused(node('new', { 'token-file': file }), 'no token was given')
  await refused(node('new', { 'join-file': file }), 'the cluster uses TLS')
  await refused(node('new', { ...tlsOf(foreign), 'join-file': file }), 'cannot reach this one')
  expect(existsSync(join(root, 'new'))).toBe(false)
  for (const one of [authority, foreign]) one.remove()
})
