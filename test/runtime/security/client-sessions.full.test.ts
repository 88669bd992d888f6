/**
 * A client session belongs to the user who opened it. These tests check the answers to another user who sends
 * the id of that session.
 */

import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { grantFromText, type Principal } from '../../../protocol/access.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import { decodeServerToClientBatch, encodeClientBatch } from '../../../protocol/codec/client-codec.ts'
import type { WriteCommand } from '../../../protocol/commands.ts'
import { asChainId, asKey, asServerId, asSessionId, asSessionRequestNumber } from '../../../protocol/ids.ts'
import type { Transport } from '../../../protocol/transport.ts'
import {
  clusterMemberCredentials,
  createLinkAuthentication,
} from '../../../runtime/security/link-authentication.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'
import { openRedisListener } from '../../../server/redis/listener/node-listener.ts'
import { ServerRedisStore } from '../../../server/redis/routing/server-store.ts'
import { openClientTransport } from '../../../transport/open-client.ts'
import { programServices } from '../../support/program-host.ts'
import { replicaIn } from '../../support/protocols.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const cluster = 'sessions'
const CHAIN = asChainId('c0')
/** The name under which a `RawClient` knows the server's address. */
const SERVER_PEER = '@n1'
const secret = new ClusterSecret(new Uint8Array(32).fill(1))
const password = 'the password of every user'
const principals = new Map<string, Principal>()

let solo: SoloServer
const cleanups: (() => unknown)[] = []
beforeAll(async () => {
  const record = await newPasswordRecord(password)
  addUser('ann', { grant: 'write:ann/' })
  addUser('mallory', { grant: 'write:mallory/' })
  addUser('reader', { grant: 'read:' })
  const find = (name: string) => {
    const principal = principals.get(name)
    return principal === undefined ? null : { ...record, principal }
  }
  solo = await startSoloServer({
    native: { cluster, proof: createLinkAuthentication(secret, { find }), onProtocolError: () => {} },
  })
})
afterAll(async () => {
  for (const close of cleanups.reverse()) await close()
  await solo?.close()
})

/** `generation` tells apart users who had the same name at different times. */
function addUser(name: string, { grant, generation = '1' }: { grant: string; generation?: string }): void {
  const grants = [grantFromText(grant) ?? expect.fail(`${grant} is not a grant`)]
  principals.set(name, { name, member: false, grants, generation })
}

/** A member of the cluster logs in with the secret, and has no user name. */
const CLUSTER_MEMBER = null

async function connectAs(user: string | null): Promise<Client> {
  const { host, port } = solo.server.address ?? { host: '', port: 0 }
  const login = user === CLUSTER_MEMBER ? clusterMemberCredentials(secret) : { user, password }
  const client = await connect({ servers: [`${host}:${port}`], cluster, ...login })
  cleanups.push(() => client.close())
  return client
}

const lastSeq = () => replicaIn(solo.server, CHAIN)?.log.last ?? 0

type Reply = Extract<ServerToClientMessage, { type: 'failed' | 'write-reply' }>

/** Sends writes with any session id and request number, which the client library would not allow. */
class RawClient {
  #transport: Transport | null = null
  readonly #waiting = new Map<number, (reply: ServerToClientMessage) => void>()
  #calls = 0

  static async open(user: string): Promise<RawClient> {
    const rawClient = new RawClient()
    const transport = await openClientTransport({
      transport: 'tcp',
      self: `client-${user}-${cleanups.length}`,
      cluster,
      credentials: { user, password },
      events: {
        onPayload: (_, payload) => {
          for (const reply of decodeServerToClientBatch(payload)) rawClient.#waiting.get(reply.call)?.(reply)
        },
        onDown: () => {},
      },
    })
    transport.setAddress(SERVER_PEER, solo.server.address)
    rawClient.#transport = transport
    cleanups.push(() => transport.close())
    return rawClient
  }

  /** Sends a write, and returns its reply. Without `session`, the write belongs to no session. */
  write(command: WriteCommand, session?: number, requestNumber = 1): Promise<Reply> {
    const identity =
      session === undefined
        ? null
        : {
            session: asSessionId(session),
            requestNumber: asSessionRequestNumber(requestNumber),
            answeredBelow: asSessionRequestNumber(requestNumber),
          }
    const call = ++this.#calls
    const message = { type: 'write', call, chain: CHAIN, identity, command }
    return new Promise((resolve) => {
      this.#waiting.set(call, (reply) => resolve(reply as Reply))
      this.#transport?.send(SERVER_PEER, encodeClientBatch([message as ClientToServerMessage]))
    })
  }

  /**
   * Sends writes under every possible session id, each with the request numbers 1 to 4. An answered number
   * could reveal the owner's stored result, and a new one could displace the owner's next write. Returns the
   * distinct answers. A session that does not exist gives SESSION_EXPIRED, and so must a foreign one.
   */
  async tryAllSessions(): Promise<string[]> {
    const answers = new Set<string>()
    // A session id is the seq of the entry that opened the session.
    const last = lastSeq()
    for (let session = 1; session <= last; session++) {
      const replies = [1, 2, 3, 4].map((number) => this.write(DELETE_MALLORYS_KEY, session, number))
      for (const reply of await Promise.all(replies))
        answers.add(reply.type === 'failed' ? reply.failure.code : JSON.stringify(reply.result))
    }
    return [...answers]
  }
}

const DELETE_MALLORYS_KEY = { type: 'delete', key: asKey('mallory/x'), condition: null } as const
const OPEN_SESSION = { type: 'open-session' } as const
/** Returns the id of the opened session, which the reply has in its field `number`. */
const sessionOf = (reply: Reply) =>
  reply.type === 'write-reply' && reply.result.type === 'written'
    ? reply.result.number
    : expect.fail('no session was opened')
const outcomeOf = (reply: Reply) => (reply.type === 'failed' ? reply.failure.code : reply.result.type)

test('at the native port, a user cannot read or disturb the session of another user', async () => {
  const ann = await connectAs('ann')
  await ann.put('ann/a', 'first')
  await ann.getAndSet('ann/a', 'second')
  const mallory = await RawClient.open('mallory')
  expect(await mallory.tryAllSessions()).toEqual(['SESSION_EXPIRED'])
  await ann.put('ann/a', 'third')
  expect((await ann.get('ann/a'))?.text()).toBe('third')
})

// Any difference would tell an attacker which sessions exist.
test('a foreign and an unknown session get the same answer, and each adds one log entry', async () => {
  const [ann, mallory] = [await RawClient.open('ann'), await RawClient.open('mallory')]
  const foreign = sessionOf(await ann.write(OPEN_SESSION))
  expect(foreign).toBeGreaterThan(0)
  const refusalFor = async (session: number) => {
    const seqBefore = lastSeq()
    const reply = await mallory.write(DELETE_MALLORYS_KEY, session)
    if (reply.type !== 'failed') throw new Error(`session ${session} was accepted`)
    return {
      message: reply.failure.message.replace(String(session), 'N'),
      addedEntries: lastSeq() - seqBefore,
    }
  }

  const refusal = await refusalFor(foreign)
  expect(refusal.message).toMatch(/^client session N is unknown to c0/)
  expect(refusal.addedEntries).toBe(1)
  const unknownSession = 1_000_000
  expect(await refusalFor(unknownSession)).toEqual(refusal)
})

/** Starts the Redis listener of a spare server, which forwards every command, and connects to it. */
async function connectThroughRedisProxy(): Promise<Redis> {
  // The only real server is n1. Under the id n2, the proxy believes that it is not a member of the chain.
  const server = new Proxy(solo.server, {
    get(real, name) {
      const value = name === 'id' ? asServerId('n2') : Reflect.get(real, name)
      return typeof value === 'function' ? value.bind(real) : value
    },
  })
  const store = new ServerRedisStore(server, {
    environment: programServices.environment,
    dial: (self, events) =>
      openClientTransport({
        transport: 'tcp',
        self,
        cluster,
        events,
        credentials: clusterMemberCredentials(secret),
      }),
  })
  const listener = await openRedisListener({
    programs: programServices,
    store,
    host: '127.0.0.1',
    port: 0,
    proxies: true,
    version: 'test',
    onProtocolError: () => {},
    onBug: () => {},
  })
  const redis = new Redis(listener.port, '127.0.0.1')
  cleanups.push(
    () => store.close(),
    () => listener.close(),
    () => redis.disconnect(),
  )
  return redis
}

test('a user of the native port cannot use the sessions of the Redis proxy', async () => {
  const redis = await connectThroughRedisProxy()
  await redis.set('greeting', 'hello')
  expect(await redis.getset('greeting', 'servus')).toBe('hello')
  const mallory = await RawClient.open('mallory')
  expect(await mallory.tryAllSessions()).toEqual(['SESSION_EXPIRED'])
  await redis.set('greeting', 'moin')
  expect(await redis.get('greeting')).toBe('moin')
})

test('a read-only user opens no session, but can read in transactions', async () => {
  const rawClient = await RawClient.open('reader')
  expect(outcomeOf(await rawClient.write(OPEN_SESSION))).toBe('FORBIDDEN')
  const operator = await connectAs(CLUSTER_MEMBER)
  await operator.put('public', 'for all')
  const reader = await connectAs('reader')
  const { reads } = await reader.transaction({ read: ['public'] })
  expect(reads[0]?.text()).toBe('for all')
  await expect(reader.put('public', 'hers')).rejects.toMatchObject({ code: 'FORBIDDEN', outcome: 'definite' })
})

test('a new user does not get the sessions of a removed user of the same name', async () => {
  const deleteBobsKey = { type: 'delete', key: asKey('bob/x'), condition: null } as const
  addUser('bob', { grant: 'write:bob/', generation: '1' })
  const first = await RawClient.open('bob')
  const session = sessionOf(await first.write(OPEN_SESSION))
  expect(outcomeOf(await first.write(deleteBobsKey, session))).toBe('written')

  addUser('bob', { grant: 'write:', generation: '2' })
  const second = await RawClient.open('bob')
  expect(outcomeOf(await second.write(deleteBobsKey, session))).toBe('SESSION_EXPIRED')
  expect(sessionOf(await second.write(OPEN_SESSION))).not.toBe(session)
})
