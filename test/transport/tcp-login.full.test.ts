/**
 * Tests authentication over tcp: which connections are accepted, and that refused connections do not disturb
 * the accepted ones. A user logs in with a password. A `member` here is any process that logs in with the
 * cluster's secret, such as a server or an operator's tool.
 */

import { connect, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../../protocol/access.ts'
import { encodeFrame, encodeHello, type Hello } from '../../protocol/frame.ts'
import type { UserDirectory } from '../../protocol/scram.ts'
import type { Transport } from '../../protocol/transport.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import {
  clusterMemberCredentials,
  createLinkAuthentication,
  type LinkAuthentication,
} from '../../runtime/security/link-authentication.ts'
import { newPasswordRecord } from '../../runtime/security/passwords.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import { userFromJson, userToJson } from '../../runtime/security/user-znode.ts'
import type { PasswordCredentials } from '../../transport/node-scram.ts'
import {
  type ListeningTransport,
  openTcpServerTransport,
  type TcpServerTransportOptions,
} from '../../transport/tcp.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import { EventRecorder, numbered, numberOf, PATIENT_HANDSHAKE } from './fabrics.ts'

const open: { close(): unknown }[] = []
afterEach(async () => {
  await Promise.all(open.splice(0).map((closable) => closable.close()))
})

const secretOf = (fill: number) => new ClusterSecret(new Uint8Array(32).fill(fill))
const SECRET = secretOf(1)
const MEMBER_LOGIN = clusterMemberCredentials(SECRET)
const REFUSAL_MS = 150
/** How many wrong logins of one address may wait for their delayed refusal. */
const WRONG_LOGINS_MAX = 16
/** How many of those logins may name the same user. */
const WRONG_LOGINS_OF_NAME_MAX = 12
const ANN_LOGIN = { user: 'ann', password: 'of ann' }
const BOB_LOGIN = { user: 'bob', password: 'of bob' }
const RECORDS = new Map(
  await Promise.all(
    [ANN_LOGIN, BOB_LOGIN].map(async ({ user, password }) => {
      const principal: Principal = { name: user, member: false, grants: [] }
      return [user, { ...(await newPasswordRecord(password)), principal }] as const
    }),
  ),
)

/** A user directory with the users ann and bob. */
class FakeUserDirectory implements UserDirectory {
  /** False while the users are still being loaded. */
  isLoaded = true
  #listener: (principal: Principal, change: 'gone') => void = () => {}
  find(name: string) {
    return RECORDS.get(name) ?? null
  }
  isComplete(): boolean {
    return this.isLoaded
  }
  onChange(listener: (principal: Principal, change: 'gone') => void): () => void {
    this.#listener = listener
    return () => {}
  }
  remove(name: string): void {
    const found = this.find(name)
    if (found !== null) this.#listener(found.principal, 'gone')
  }
}

let userDirectory: FakeUserDirectory
/** Records the events at n1. Each client has a recorder of its own. */
let recorder: EventRecorder
let n1: ListeningTransport

/** @param options.refusalMs - how long the listener delays the refusal of a wrong login. */
function linkAuthentication({ refusalMs = REFUSAL_MS } = {}): LinkAuthentication {
  const defaults = createLinkAuthentication(SECRET, userDirectory)
  return { ...defaults, authenticator: { ...defaults.authenticator, refusalMs } }
}

async function listen(
  self: string,
  events: EventRecorder,
  more: Partial<TcpServerTransportOptions>,
): Promise<ListeningTransport> {
  const options = { self, cluster: 'test', host: '127.0.0.1', port: 0, events, ...PATIENT_HANDSHAKE }
  const transport = await openTcpServerTransport({ ...options, ...more })
  open.push(transport)
  return transport
}

beforeEach(async () => {
  userDirectory = new FakeUserDirectory()
  recorder = new EventRecorder()
  n1 = await listen('n1', recorder, linkAuthentication())
})

interface Client {
  readonly transport: Transport
  readonly recorder: EventRecorder
}

/** Opens a client with the id `self`, which immediately sends a payload to `to`, a listener named n1. */
function dial(self: string, credentials: PasswordCredentials | undefined, to = n1): Client {
  const ownRecorder = new EventRecorder()
  const options = { self, cluster: 'test', events: ownRecorder, ...PATIENT_HANDSHAKE }
  const transport = openTcpClientTransport({ ...options, ...(credentials !== undefined && { credentials }) })
  open.push(transport)
  transport.setAddress('n1', to.address)
  transport.send('n1', numbered(1))
  return { transport, recorder: ownRecorder }
}

/** Opens a raw connection to n1. It sends a hello that announces a login, and then only these payloads. */
function dialRaw(hello: Partial<Hello>, ...payloads: readonly Uint8Array[]) {
  const socket: Socket = connect({ ...n1.address })
  open.push({ close: () => socket.destroy() })
  socket.on('error', () => {})
  socket.resume()
  const fullHello: Hello = {
    from: 'x',
    to: 'n1',
    cluster: 'test',
    listens: false,
    auth: 'scram',
    versions: SUPPORTED_PROTOCOL_VERSIONS,
    ...hello,
  }
  socket.write(Buffer.concat([encodeHello(fullHello), ...payloads].map(encodeFrame)))
  return { socket, closed: new Promise<void>((resolve) => socket.once('close', () => resolve())) }
}

/** Returns the reasons of the errors that n1 has reported. */
const reasons = () => recorder.errors.map(({ reason }) => reason)
const hasPayloadFrom = (from: string) => recorder.payloads.some((item) => item.from === from)

describe('successful authentication', () => {
  test('a user’s payloads arrive under that user’s name, and the client gets the answer', async () => {
    const ann = dial('client-1', ANN_LOGIN)
    await recorder.until('ann is heard', () => hasPayloadFrom('client-1'))
    expect(recorder.payloads[0]?.principal).toBe(RECORDS.get('ann')?.principal)
    n1.send('client-1', numbered(2))
    await ann.recorder.until('the answer', () => ann.recorder.payloads.length === 1)
    const answers = ann.recorder.payloads.map(({ payload, principal }) => ({
      number: numberOf(payload),
      principal,
    }))
    expect(answers).toEqual([{ number: 2, principal: CLUSTER_MEMBER_PRINCIPAL }])
    expect(recorder.errors).toEqual([])
  })

  test('two servers authenticate each other as members', async () => {
    const atN2 = new EventRecorder()
    const n2 = await listen('n2', atN2, linkAuthentication())
    n1.setAddress('n2', n2.address)
    n2.setAddress('n1', n1.address)
    n1.send('n2', numbered(1))
    n2.send('n1', numbered(2))
    await recorder.until('n2 is heard', () => hasPayloadFrom('n2'))
    await atN2.until('n1 is heard', () => atN2.payloads.length === 1)
    expect(recorder.payloads[0]?.principal).toEqual(CLUSTER_MEMBER_PRINCIPAL)
    expect(atN2.payloads[0]?.principal).toEqual(CLUSTER_MEMBER_PRINCIPAL)
  })
})

test('a member can connect although users have reached the connection limit of its address', async () => {
  const atLimited = new EventRecorder()
  const limited = await listen('n1', atLimited, {
    ...linkAuthentication(),
    connectionsMax: 2,
    connectionsPerAddressMax: 2,
  })
  dial('client-1', ANN_LOGIN, limited)
  dial('client-2', BOB_LOGIN, limited)
  await atLimited.until('both are in', () => atLimited.ups.length === 2)

  dial('client-3', BOB_LOGIN, limited)
  await atLimited.until('one is refused', () => atLimited.errors.length > 0)
  expect(atLimited.errors[0]?.reason).toBe('its address has too many connections')

  dial('operator', MEMBER_LOGIN, limited)
  await atLimited.until('a member is heard', () =>
    atLimited.payloads.some(({ principal }) => principal === CLUSTER_MEMBER_PRINCIPAL),
  )
})

test('one user cannot take the connection slots of others', async () => {
  const atLimited = new EventRecorder()
  const limited = await listen('n1', atLimited, {
    ...linkAuthentication(),
    connectionsMax: 4,
    connectionsPerAddressMax: 4,
  })
  // Ann asks for all four connections, which is more than the quota of one user.
  for (const name of ['ann-1', 'ann-2', 'ann-3', 'ann-4']) dial(name, ANN_LOGIN, limited)
  await atLimited.until('one is refused', () => atLimited.errors.length > 0)
  expect(atLimited.errors[0]?.reason).toBe('user "ann" has too many connections')

  dial('bob-1', BOB_LOGIN, limited)
  await atLimited.until('bob is heard', () => atLimited.payloads.some(({ from }) => from === 'bob-1'))
})

describe('failed authentication', () => {
  const invalidLogins: Record<string, PasswordCredentials> = {
    'a wrong password': { user: 'ann', password: 'guessed-in-vain' },
    'an unknown user': { user: 'eve', password: 'guessed-in-vain' },
    'a wrong secret': clusterMemberCredentials(secretOf(2)),
  }
  for (const [what, credentials] of Object.entries(invalidLogins)) {
    test(`${what} is refused after a delay, with one report that has no password and no unknown name`, async () => {
      const begunMs = performance.now()
      const client = dial('client-1', credentials)
      await client.recorder.until('the client is refused', () => client.recorder.refusals.length === 1)
      expect(performance.now() - begunMs).toBeGreaterThan(REFUSAL_MS)
      const reason = `as user "${credentials.user}": wrong user name or password`
      expect(client.recorder.refusals).toEqual([{ peer: 'n1', reason }])
      const who = what === 'an unknown user' ? what : `user "${credentials.user}"`
      expect(reasons()).toEqual([`${who} failed to log in: wrong user name or password`])
      expect(JSON.stringify(recorder.errors)).not.toContain(credentials.password)
      expect(recorder.ups).toEqual([])
      expect(recorder.payloads).toEqual([])
    })
  }

  test('a client without credentials is refused, and both sides say why', async () => {
    const anonymous = dial('client-1', undefined)
    await anonymous.recorder.until('the client is refused', () => anonymous.recorder.refusals.length === 1)
    expect(anonymous.recorder.refusals[0]?.reason).toMatch(
      /"n1" requires a login: give a user and a password/,
    )
    await recorder.until('the server logs the refusal', () => recorder.errors.length === 1)
    expect(reasons()[0]).toMatch(/did not log in: it needs a user/)
  })

  test('a client with a password refuses a server that has no secret', async () => {
    const withoutSecret = await listen('n1', new EventRecorder(), {})
    const ann = dial('client-1', ANN_LOGIN, withoutSecret)
    await ann.recorder.until('the client is refused', () => ann.recorder.refusals.length === 1)
    expect(ann.recorder.refusals[0]?.reason).toMatch(
      /"n1" requires no login, so it cannot prove its identity/,
    )
  })

  // A client accepts from 100,000 to 2,000,000 iterations.
  test.each([4096, 99_999, 2_000_001, 1_000_000_000])(
    'an impostor that asks for %i SCRAM iterations gets no proof, and the client goes on elsewhere',
    async (iterations) => {
      // The impostor only announces `iterations`. Its record is made with few, so that the test is fast.
      const forgedRecord = {
        ...(await newPasswordRecord('unknown', 4096)),
        iterations,
        principal: CLUSTER_MEMBER_PRINCIPAL,
      }
      const authenticator = { ...linkAuthentication().authenticator, users: { find: () => forgedRecord } }
      const impostorRecorder = new EventRecorder()
      const impostor = await listen('n1', impostorRecorder, { authenticator })

      const { transport, recorder: clientRecorder } = dial('client-1', ANN_LOGIN, impostor)
      await clientRecorder.until('it is disconnected', () => clientRecorder.downs.length === 1)
      expect(clientRecorder.downs[0]?.reason).toContain(`asks for ${iterations} SCRAM iterations`)
      // The client has sent no proof of its password: the impostor would log an error for any proof, right
      // or wrong.
      expect(impostorRecorder.errors).toEqual([])

      transport.setAddress('n1', n1.address)
      transport.send('n1', numbered(2))
      await recorder.until('ann is heard at the right server', () => hasPayloadFrom('client-1'))
    },
  )

  test('while users are still being loaded, an unknown user is told to retry', async () => {
    userDirectory.isLoaded = false
    const eve = dial('client-1', { user: 'eve', password: 'x' })
    await eve.recorder.until('it is disconnected', () => eve.recorder.downs.length === 1)
    expect(eve.recorder.refusals).toEqual([])
    expect(eve.recorder.downs[0]?.reason).toMatch(/takes no logins at the moment/)
  })

  test('a user is told to retry if the users finish loading only after the lookup', async () => {
    userDirectory.isLoaded = false
    // The lookup does not find Ann. The loading ends before the listener has checked her proof.
    userDirectory.find = () => {
      setImmediate(() => {
        userDirectory.isLoaded = true
      })
      return null
    }
    const ann = dial('client-1', ANN_LOGIN)
    await ann.recorder.until('it is disconnected', () => ann.recorder.downs.length === 1)
    expect(ann.recorder.refusals).toEqual([])
    expect(ann.recorder.downs[0]?.reason).toMatch(/takes no logins at the moment/)
  })

  test('wrong logins from one address are limited, and a member there can still log in', async () => {
    const slowToRefuse = await listen('n1', recorder, linkAuthentication({ refusalMs: 60_000 }))

    for (let n = 0; n < WRONG_LOGINS_MAX + 1; n++)
      dial(`eve-${n}`, { user: `user-${n}`, password: 'guess' }, slowToRefuse)
    await recorder.until('the limit is exceeded', () =>
      reasons().some((reason) => /too many wrong logins/.test(reason)),
    )
    expect(reasons().filter((reason) => /failed to log in/.test(reason))).toHaveLength(WRONG_LOGINS_MAX)

    dial('operator', MEMBER_LOGIN, slowToRefuse)
    await recorder.until('a member is heard', () => hasPayloadFrom('operator'))
  })

  test('many clients with one outdated password do not lock out another user at their address', async () => {
    const slowToRefuse = await listen('n1', recorder, linkAuthentication({ refusalMs: 60_000 }))

    for (let n = 0; n < WRONG_LOGINS_MAX; n++)
      dial(`shop-${n}`, { user: 'shop', password: 'outdated' }, slowToRefuse)
    await recorder.until('all have tried', () => reasons().length >= WRONG_LOGINS_MAX)
    expect(reasons().filter((reason) => /failed to log in/.test(reason))).toHaveLength(
      WRONG_LOGINS_OF_NAME_MAX,
    )

    dial('ann-1', ANN_LOGIN, slowToRefuse)
    await recorder.until('ann is heard', () => hasPayloadFrom('ann-1'))
  })

  test('after too many wrong logins, a user can log in only with a correct generated password', async () => {
    // This password looks generated, so it cannot be guessed. Ann's password could be guessed, so she is
    // refused even when she gives it correctly.
    const app = { user: 'app', password: '9f86d081884c7d659a2feaa0c55ad015' }
    // The record goes through its stored form, which must keep the flag that the password is generated.
    const stored = userFromJson(userToJson({ grants: [], record: await newPasswordRecord(app.password) }))
    const found = stored && { ...stored.record, principal: { name: 'app', member: false, grants: [] } }
    userDirectory.find = (name) => (name === 'app' ? found : (RECORDS.get(name) ?? null))
    const slowToRefuse = await listen('n1', recorder, linkAuthentication({ refusalMs: 60_000 }))

    for (let n = 0; n < WRONG_LOGINS_MAX; n++)
      dial(`eve-${n}`, { user: `user-${n}`, password: 'guess' }, slowToRefuse)
    await recorder.until('the limit is reached', () => reasons().length === WRONG_LOGINS_MAX)

    for (const [n, login] of [ANN_LOGIN, { ...app, password: 'wrong' }].entries()) {
      const client = dial(`client-${n}`, login, slowToRefuse)
      await client.recorder.until('it is disconnected', () => client.recorder.downs.length === 1)
      expect(client.recorder.downs[0]?.reason).toMatch(/takes no logins at the moment/)
    }

    dial('app-1', app, slowToRefuse)
    await recorder.until('the application is heard', () => hasPayloadFrom('app-1'))
  })

  test('a payload in place of the login is refused as malformed, or as too long', async () => {
    await dialRaw({}, numbered(1)).closed
    // A frame of the handshake may have at most 1,024 bytes.
    await dialRaw({}, new Uint8Array(2000)).closed
    expect(reasons()[0]).toMatch(/^invalid login message: the first SCRAM message is malformed/)
    expect(reasons()[1]).toMatch(/^frame of 2000 bytes/)
    expect(recorder.payloads).toEqual([])
  })

  test('a connection that does not log in within the timeout is closed', async () => {
    n1 = await listen('n1', recorder, { ...linkAuthentication(), helloTimeoutMs: 80 })
    await dialRaw({}).closed
    expect(recorder.ups).toEqual([])
  })
})

describe('client ids and user names', () => {
  test('a connection is replaced only by one of the same authenticated user', async () => {
    const first = dial('twin', ANN_LOGIN)
    await recorder.until('the first', () => recorder.ups.length === 1)

    // Neither a client that sends a payload in place of its login, nor Bob, can take over Ann's client id.
    await dialRaw({ from: 'twin' }, numbered(9)).closed
    const bob = dial('twin', BOB_LOGIN)
    await recorder.until('bob is refused', () =>
      reasons().some((reason) => /uses the client id of another/.test(reason)),
    )
    expect(recorder.downs).toEqual([])
    expect(first.recorder.downs).toEqual([])

    // Ann herself can.
    await bob.transport.close()
    dial('twin', ANN_LOGIN)
    await recorder.until('the second', () => recorder.ups.length === 2)
    expect(recorder.downs).toEqual([{ peer: 'twin', reason: 'replaced by a newer connection' }])
  })

  test('a client that uses a server’s id without the secret does not disturb that server', async () => {
    const atN2 = new EventRecorder()
    const n2 = await listen('n2', atN2, linkAuthentication())
    n2.setAddress('n1', n1.address)
    n1.setAddress('n2', n2.address)
    n2.send('n1', numbered(1))
    await recorder.until('n2 is heard', () => hasPayloadFrom('n2'))

    // Two clients claim to be n2. One sends a payload in place of its login, and one logs in as Ann.
    await dialRaw({ from: 'n2', listens: true }, numbered(9)).closed
    dial('n2', ANN_LOGIN)
    await recorder.until('ann is refused', () =>
      reasons().some((reason) => /connects as a server/.test(reason)),
    )
    n2.send('n1', numbered(2))
    await recorder.until('n2 is still heard', () => recorder.payloads.length === 2)
    expect(recorder.downs).toEqual([])
    expect(atN2.downs).toEqual([])
  })

  test('the removal of a user closes only that user’s connection', async () => {
    const ann = dial('client-1', ANN_LOGIN)
    const bob = dial('client-2', BOB_LOGIN)
    await recorder.until('both are connected', () => recorder.ups.length === 2)

    userDirectory.remove('ann')
    await ann.recorder.until('ann is out', () => ann.recorder.downs.length === 1)
    expect(recorder.downs.map(({ peer }) => peer)).toEqual(['client-1'])
    bob.transport.send('n1', numbered(2))
    await recorder.until(
      'bob is heard',
      () => recorder.payloads.filter(({ from }) => from === 'client-2').length === 2,
    )
  })
})
