/**
 * Coordinators with a secret elect a leader over authenticated links. Unauthenticated connections never reach
 * Raft.
 */
import { afterAll, beforeAll, expect, test } from 'vitest'
import {
  clusterMemberCredentials,
  createLinkAuthentication,
} from '../../../runtime/security/link-authentication.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'
import { openTcpClientTransport } from '../../../transport/tcp-outbound.ts'
import { EventRecorder } from '../../transport/fabrics.ts'
import { Ensemble, eventually } from './ensemble.ts'

const secretOf = (fill: number) => new ClusterSecret(new Uint8Array(32).fill(fill))

let ensemble: Ensemble
beforeAll(async () => {
  ensemble = await Ensemble.start(3, { proof: createLinkAuthentication(secretOf(1), null) })
})
afterAll(() => ensemble.stop())

test('members that share a secret form an ensemble that takes writes', async () => {
  const client = await ensemble.connect(2)
  expect((await client.create('/a', 'x')).err).toBe(0)
  expect(await client.get('/a')).toBe('x')
})

const reasons = () => ensemble.log.map(({ reason }) => reason ?? '')

test('a peer that uses a member’s name without the secret is ignored, and does not displace that member', async () => {
  const leader = await ensemble.leader()
  const before = ensemble.log.length
  const noCredentials = {}
  const wrongSecret = { credentials: clusterMemberCredentials(secretOf(2)) }
  for (const login of [noCredentials, wrongSecret]) {
    const recorder = new EventRecorder()
    const peer = openTcpClientTransport({
      self: 'coordinator-3',
      cluster: 'test',
      events: recorder,
      ...login,
    })
    const [first] = ensemble.members
    peer.setAddress('coordinator-1', { host: '127.0.0.1', port: first?.peerPort ?? 0 })
    peer.send('coordinator-1', Uint8Array.of(1, 2, 3))
    await recorder.until('the peer is refused', () => recorder.refusals.length === 1)
    await peer.close()
  }
  await eventually('both refusals are logged', () => reasons().length >= before + 2)
  const loggedReasons = reasons().slice(before)
  expect(loggedReasons[0]).toMatch(/did not log in: it needs a user/)
  expect(loggedReasons[1]).toMatch(/^user "member" failed to log in/)
  expect(await ensemble.leader()).toBe(leader)
})
