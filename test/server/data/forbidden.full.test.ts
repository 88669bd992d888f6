/** Tests what a user may do at the native listener of a server that requires authentication. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Client, type ConnectOptions, connect } from '../../../client/index.ts'
import {
  type AccessGrant,
  CLUSTER_MEMBER_PRINCIPAL,
  grantFromText,
  type Principal,
  UNRESTRICTED_PRINCIPAL,
} from '../../../protocol/access.ts'
import { FrameError } from '../../../protocol/frame.ts'
import { asChainId, asKey, asMillis, asServerId } from '../../../protocol/ids.ts'
import { NO_CHAIN_ID } from '../../../protocol/peer-messages.ts'
import type { UserDirectory } from '../../../protocol/scram.ts'
import {
  clusterMemberCredentials,
  createLinkAuthentication,
} from '../../../runtime/security/link-authentication.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'
import { replicaIn } from '../../support/protocols.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const cluster = 'forbidden'
const secret = new ClusterSecret(new Uint8Array(32).fill(1))
const grants = ['write:users/', 'read:public/'].flatMap((text) => grantFromText(text) ?? [])
const annPrincipal: Principal = { name: 'ann', member: false, grants }
const password = 'the password of both users'
/** Bob may read every key, until a test revokes that. */
const bobPrincipal = {
  name: 'bob',
  member: false,
  grants: [{ role: 'read', prefix: asKey('') }] as readonly AccessGrant[],
}

let solo: SoloServer
const clients: Client[] = []
beforeAll(async () => {
  const record = await newPasswordRecord(password)
  const users: UserDirectory = {
    find: (name) => {
      const principal = [annPrincipal, bobPrincipal].find((user) => user.name === name)
      return principal === undefined ? null : { ...record, principal }
    },
  }
  solo = await startSoloServer({
    native: { cluster, proof: createLinkAuthentication(secret, users), onProtocolError: () => {} },
  })
})
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()))
  await solo.close()
})

async function connectWith(options: Partial<ConnectOptions>): Promise<Client> {
  const { host, port } = solo.server.address ?? { host: '', port: 0 }
  const client = await connect({ servers: [`${host}:${port}`], cluster, ...options })
  clients.push(client)
  return client
}

test('a user can do what the grants allow, and gets FORBIDDEN otherwise', async () => {
  const operator = await connectWith(clusterMemberCredentials(secret))
  await operator.put('public/a', 'for all')
  await operator.put('orders/1', 'not for her')
  const ann = await connectWith({ user: 'ann', password })
  await ann.put('users/1', 'hers')
  expect((await ann.get('users/1'))?.text()).toBe('hers')
  expect((await ann.get('public/a'))?.text()).toBe('for all')
  await expect(ann.get('orders/1')).rejects.toMatchObject({ code: 'FORBIDDEN', outcome: 'definite' })
  await expect(ann.put('public/a', 'hers')).rejects.toMatchObject({ code: 'FORBIDDEN' })
  await expect(ann.put('users', 'outside the prefix')).rejects.toThrow(/user ann may not write "users"/)
  expect((await operator.get('public/a'))?.text()).toBe('for all')
})

test('a hash or a script needs a grant for its keys', async () => {
  const operator = await connectWith(clusterMemberCredentials(secret))
  await operator.hash('public/h').set('a', '1')
  await operator.hash('orders/h').set('a', '1')
  const ann = await connectWith({ user: 'ann', password })
  expect(await ann.hash('users/h').set('a', '1')).toBe(1)
  expect(String(await ann.hash('public/h').get('a'))).toBe('1')
  const write = ann.hash('public/h').set('a', '2')
  await expect(write).rejects.toMatchObject({ code: 'FORBIDDEN', outcome: 'definite' })
  await expect(ann.hash('orders/h').getAll()).rejects.toMatchObject({ code: 'FORBIDDEN' })
  const script = (...keys: string[]) => ann.script("return redis.call('EXISTS', KEYS[1])", { keys })
  expect(await script('users/h')).toBe(1)
  // A script could write each key that it declares, and Ann may only read `public/h`.
  await expect(script('users/h', 'public/h')).rejects.toMatchObject({ code: 'FORBIDDEN' })
  // A script may also use keys that it has not declared. Their grants are checked while it runs.
  const undeclared = (...args: string[]) => ann.script('return redis.call(unpack(ARGV))', { args })
  expect(await undeclared('HLEN', 'public/h')).toBe(1)
  await expect(undeclared('DEL', 'public/h')).rejects.toThrow("can't access")
  await expect(undeclared('HLEN', 'orders/h')).rejects.toThrow("can't access")
})

test('a waiting watch shows no more changes once its grant is revoked', async () => {
  const operator = await connectWith(clusterMemberCredentials(secret))
  const bob = await connectWith({ user: 'bob', password })
  const changes = bob.watch('orders/')[Symbol.asyncIterator]()
  const next = changes.next()
  next.catch(() => {}) // it may reject before the assertion below awaits it
  await expect
    .poll(() => replicaIn(solo.server, asChainId('c0'))?.changefeed.requests.count)
    .toBeGreaterThan(0)
  bobPrincipal.grants = []
  await operator.put('orders/2', 'not for him')
  await expect(next).rejects.toMatchObject({ code: 'FORBIDDEN' })
})

/**
 * Passes all requests that wait in the scheduler to the replica. It does not end the iteration of the event
 * loop, so nothing commits.
 */
function takeAllRequests(): void {
  const { scheduler } = solo.server
  do {
    scheduler.runWaiting()
    scheduler.endIteration()
  } while (scheduler.isBehind)
}

test('the waiting requests of a user are limited over all connections, and are dropped when these close', async () => {
  const chain = asChainId('c0')
  const after = { stamp: 0, version: replicaIn(solo.server, chain).log.commit.seq }
  const [prefix, waitMs] = [asKey('public/'), asMillis(60_000)]
  const command = { type: 'changes', prefix, after, limit: 1, waitMs } as const
  const waiting = () => replicaIn(solo.server, chain)?.changefeed.requests.count
  // Two connections of Ann each send more requests for changes than her limit. No change comes, so they wait.
  for (const client of ['client-a', 'client-b']) {
    const messages = Array.from(
      { length: 40_000 },
      (_, call) => ({ type: 'changes', call, chain, command }) as const,
    )
    solo.server.incoming.onBatch(client, { type: 'client', messages }, annPrincipal)
  }
  takeAllRequests()
  expect(waiting()).toBe(16_384) // the limit for one user, over all connections
  for (const client of ['client-a', 'client-b']) solo.server.onDown(client)
  await expect.poll(() => waiting()).toBe(0)
})

test.each([
  { flood: 'many small writes', key: 'users/small', bytes: 1, count: 70_000 },
  { flood: 'large writes', key: 'users/large', bytes: 8 * 1024 * 1024, count: 40 },
])(
  'a user who floods the server with $flood leaves room for the writes of others',
  async ({ key, bytes, count }) => {
    const chain = asChainId('c0')
    const put = (call: number, key: string, bytes: number) => {
      const [value, expiry] = [new Uint8Array(bytes), { type: 'keep' }] as const
      const command = { type: 'put', key: asKey(key), value, expiry, condition: null } as const
      return { type: 'write', call, chain, identity: null, command } as const
    }
    const replica = replicaIn(solo.server, chain) ?? expect.fail('the server has no replica')
    // The writes of an earlier flood must not use up the user's quota.
    await expect.poll(() => replica.log.dirtyBytes + replica.waitingWrites.count).toBe(0)
    // A write that was taken is in the log, or waits to enter it.
    const countTakenWrites = () => replica.log.last + replica.waitingWrites.count
    const takenBefore = countTakenWrites()
    const flood = Array.from({ length: count }, (_, call) => put(call, key, bytes))
    solo.server.incoming.onBatch('client-a', { type: 'client', messages: flood }, annPrincipal)
    takeAllRequests()
    // The server has taken a part of the flood, and refused the rest.
    expect(countTakenWrites() - takenBefore).toBeGreaterThan(0)
    expect(countTakenWrites() - takenBefore).toBeLessThan(count)

    // The write of another principal is still taken, and enters the log.
    const otherKey = `orders/${bytes}`
    const otherWrite = put(1, otherKey, 1)
    solo.server.incoming.onBatch(
      'client-m',
      { type: 'client', messages: [otherWrite] },
      CLUSTER_MEMBER_PRINCIPAL,
    )
    takeAllRequests()
    expect(replica.log.isDirty(asKey(otherKey))).toBe(true)
    solo.server.onDown('client-a')
  },
)

describe('connect() reports', () => {
  const cases: Record<string, { options: Partial<ConnectOptions>; message: RegExp }> = {
    'that a login is required': { options: {}, message: /requires a login: give a user and a password/ },
    'that the password is wrong': {
      options: { user: 'ann', password: 'guessed' },
      message: /^connect: as user "ann": wrong user name or password$/,
    },
  }
  for (const [what, { options, message }] of Object.entries(cases))
    test(what, async () => {
      // The test would time out long before `connect` does.
      const refused = connectWith({ ...options, connectTimeoutMs: 1_800_000 })
      await expect(refused).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
      await expect(refused).rejects.toThrow(message)
    })

  test('that a password needs a user', async () => {
    await expect(connectWith({ password })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
  })

  test('that a login over NATS belongs to the broker', async () => {
    const transport = 'nats://127.0.0.1:1'
    await expect(connectWith({ user: 'ann', password, transport })).rejects.toThrow(/log in at the broker/)
  })
})

test('a pub/sub message between servers is refused from a user, but accepted from a member or without access control', () => {
  const received: Uint8Array[] = []
  solo.server.peers.onPeerPayload = (payload) => void received.push(payload)
  const sendAs = (principal: Principal) =>
    solo.server.incoming.onBatch(
      'n1',
      {
        type: 'chain',
        items: [
          {
            chain: NO_CHAIN_ID,
            message: { type: 'pubsub', payload: Uint8Array.of(1) },
          },
        ],
      },
      principal,
    )
  // The sender n1 is a known server, so only the principal can be the reason for a refusal.
  expect(solo.server.view.knows(asServerId('n1'))).toBe(true)
  expect(() => sendAs(annPrincipal)).toThrow(FrameError)
  expect(received).toHaveLength(0)
  sendAs(CLUSTER_MEMBER_PRINCIPAL)
  sendAs(UNRESTRICTED_PRINCIPAL)
  expect(received).toHaveLength(2)
})
