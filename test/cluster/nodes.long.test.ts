/**
 * Tests `catenary node` with real processes, on loopback and free ports.
 *
 * A test names its nodes by their directories: a, b, c and so on. The cluster names them n1, n2, n3, in the
 * order in which they join.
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

test('a cluster grows to three copies, replaces its first node, and survives a kill of all nodes', async () => {
  // The first node prints how to join, but no password.
  const founding = init('a')
  expect(await founding.status).toBe(0)
  const token = joinTokenIn(founding.output)
  const a = node('a')
  await a.says('--join cat1_')
  expect(a.output).not.toMatch(/warning: c0/)
  expect(a.output).not.toContain(passwordOf('admin'))
  await (await clientOf(['a'])).put('first', '1')

  // A second node adds a copy, but no vote. ZooKeeper calls a voter "participant", and a learner "observer".
  const b = node('b', { join: token })
  await b.says('2 of 3 copies of the data, 1 of 3 voting coordinators. Not redundant')
  expect(await rolesAt('a')).toEqual(['1 participant', '2 observer'])
  await expect.poll(() => healthAt('b')).toContain('not redundant: that needs 3 voting members, not 1')

  // Two nodes join at the same moment, through different nodes. One becomes a member, and the other a spare.
  const [c, d] = [node('c', { join: token }), node('d', { join: await tokenOf('b') })]
  await Promise.all([c.says(REDUNDANT), d.says(REDUNDANT)])
  expect([c, d].filter(({ output }) => output.includes('as a spare'))).toHaveLength(1)
  expect(await rolesAt('b')).toEqual(['1 participant', '2 participant', expect.stringMatching(/[34] part/)])

  // The first node dies. Node b must go on, although it was started with only that coordinator's address.
  await a.end('SIGKILL')
  await (await clientOf(['b', 'c', 'd'])).put('second', '2')
  await b.says('3 of 3 copies of the data, 2 of 3 voting coordinators')

  // When the dead coordinator is removed, the spare gets its vote.
  await withTemporarySession(sessionAt('b'), (client) => client.reconfig({ leaving: '1' }))
  await expect.poll(() => rolesAt('b')).toEqual(['2 participant', '3 participant', '4 participant'])

  // All nodes are killed, and return with their data.
  await Promise.all([b, c, d].map((run) => run.end('SIGKILL')))
  const restarted = [node('d'), node('c', { join: token }), node('b')]
  await Promise.all(restarted.map((run) => run.says(REDUNDANT)))
  const values = await (await clientOf(['b', 'c', 'd'])).getMany(['first', 'second'])
  expect(values.map((value) => value?.text())).toEqual(['1', '2'])

  // The first node returns as a spare, and prints no join token (cat1_...) now.
  const returned = node('a')
  await returned.says('was removed from the ensemble')
  await returned.says('as a spare')
  expect(returned.output).not.toContain('cat1_')
  for (const run of [returned, ...restarted]) expect(await run.end('SIGTERM')).toBe(0)
})

test('a node that is refused changes neither the cluster nor its own directory', async () => {
  const [, other] = await Promise.all([found('a'), found('other')])
  const token = await tokenOf('a')
  const expiredTtlMs = -2000
  const expired = await tokenOf('a', expiredTtlMs)
  const foreign = await tokenOf('other')
  const b = node('b', { join: token })
  await b.says('is ready')
  await Promise.all([b.end('SIGTERM'), other.end('SIGTERM')])
  const before = {
    cluster: await withTemporarySession(sessionAt('a'), readEnsembleAndRoster),
    b: files('b'),
    other: files('other'),
  }

  await refused(node('new', { join: token.slice(0, -3) }), 'cut off')
  await refused(node('new', { join: expired }), 'has expired')
  await refused(node('new', { join: foreign }), 'cannot reach the node')
  await refused(node('new', { join: token, host: '0.0.0.0' }), 'is a wildcard, to which nobody can connect')
  await refused(node('new', { join: token, host: '192.0.2.1' }), 'is not an address of this machine')
  await refused(node('new', { join: token, port: directory('a').state.ports.port }), 'is in use')
  await refused(node('new', { join: token, ...directory('b').state.ports }), 'is the address of n2')
  await refused(node('other', { join: token }), 'another cluster')
  await refused(node('b', { host: 'localhost' }), 'catenary node move')
  await refused(node('a'), 'is in use by process')
  await refused(node('new'), 'no token was given')
  await refused(init('b'), 'has a node already')

  expect(existsSync(join(root, 'new'))).toBe(false)
  const cluster = await withTemporarySession(sessionAt('a'), readEnsembleAndRoster)
  expect({ cluster, b: files('b'), other: files('other') }).toEqual(before)

  // Pretend that b crashed just after it entered itself into the roster. It needs no valid token to go on.
  directory('b').update({ number: null, coordinator: 'none' })
  await node('b', { join: expired }).says('Node n2 is ready')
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
  const a = await found('a')
  const token = await tokenOf('a')
  const b = node('b', { join: token })
  await b.says('is ready')
  await b.end('SIGKILL')
  const c = node('c', { join: token })
  await c.says('2 of 3 copies of the data, 1 of 3 voting')
  await expect.poll(() => rolesAt('a')).toEqual(['1 participant', '2 observer', '3 observer'])

  // Kill only the coordinator process of node a.
  const lock = join(directory('a').coordinatorPath, 'lock')
  process.kill(JSON.parse(readFileSync(lock, 'utf8')).pid, 'SIGKILL')
  await a.says('the coordinator exited, and is being restarted')
  await (await clientOf(['a', 'c'])).put('key', 'value')
  expect(await rolesAt('a')).toEqual(['1 participant', '2 observer', '3 observer'])
  // When the dead learner returns, both learners get their votes.
  await node('b').says(REDUNDANT)
})

test('nodes with TLS start at the same time and find their token in a file; a foreign certificate is refused', async () => {
  const [authority, foreign] = [new CertificateAuthority(), new CertificateAuthority()]
  const tlsOf = (signer: CertificateAuthority) => {
    const { cert, key } = signer.sign('/CN=node')
    return { 'tls-cert': cert, 'tls-key': key, 'tls-ca': authority.cert }
  }
  const tls = tlsOf(authority)
  const file = join(root, 'token')

  const joiners = ['b', 'c'].map((name) => node(name, { ...tls, 'join-file': file }))
  await joiners[0]?.says('Waiting to join')
  expect(await init('a', tls).status).toBe(0)
  await node('a', { ...tls, 'token-file': file }).says(REDUNDANT)
  await (await clientOf(['b'], { ca: authority.pem })).put('key', 'value')

  await refused(node('new', { 'token-file': file }), 'no token was given')
  await refused(node('new', { 'join-file': file }), 'the cluster uses TLS')
  await refused(node('new', { ...tlsOf(foreign), 'join-file': file }), 'cannot reach this one')
  expect(existsSync(join(root, 'new'))).toBe(false)
  for (const one of [authority, foreign]) one.remove()
})
