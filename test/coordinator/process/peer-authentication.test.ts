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

const SECRET = new ClusterSecret(new Uint8Array(32).fill(1))
const WRONG_SECRET = new ClusterSecret(new Uint8Array(32).fill(2))

let ensemble: Ensemble
beforeAll(async () => {
  ensemble = await Ensemble.start(3, { proof: createLinkAuthentication(SECRET, null) })
})
afterAll(() => ensemble.stop())

test('members that share a secret form an ensemble that takes writes', async () => {
  const client = await ensemble.connect(2)
  expect((await client.create('/a', 'x')).err).toBe(0)
  expect(await client.get('/a')).toBe('x')
})

/** Returns the `reason` of each line that the members have logged. */
const reasons = () => ensemble.log.map(({ reason }) => reason ?? '')

test('a peer with a member’s name but not the secret is refused, and the leader stays the same', async () => {
  const leader = await ensemble.leader()
  const linesBefore = ensemble.log.length
  const noCredentials = {}
  const wrongSecret = { credentials: clusterMemberCredentials(WRONG_SECRET) }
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
  await eventually('both refusals are logged', () => reasons().length >= linesBefore + 2)
  const [forNoCredentials, forWrongSecret] = reasons().slice(linesBefore)
  expect(forNoCredentials).toMatch(/did not log in: it needs a user/)
  expect(forWrongSecret).toMatch(/^user "member" failed to log in/)
  expect(await ensemble.leader()).toBe(leader)
})
