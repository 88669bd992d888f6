import { pbkdf2Sync } from 'node:crypto'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL } from '../../protocol/access.ts'
import { fromBase64, toBase64 } from '../../protocol/base64.ts'
import {
  createScramPasswordRecord,
  DEFAULT_PBKDF2_ITERATIONS,
  PBKDF2_ITERATIONS_MIN,
  ScramClient,
  ScramError,
  ScramServer,
  type UserDirectory,
} from '../../protocol/scram.ts'
import { NODE_SCRAM_CRYPTO as primitives } from '../../transport/node-scram.ts'

const derive = (password: string, salt: Uint8Array, iterations: number) =>
  pbkdf2Sync(password, salt, iterations, 32, 'sha256')
/** The secret from which a server derives the fake salts of unknown users. */
const unknownUsersKey = new Uint8Array(32).fill(7)

/** The example exchange of RFC 7677 §3. */
const RFC = {
  clientNonce: 'rOprNGfwEbeRWgbNEkqO',
  serverNonce: '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0',
  salt: Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64'),
  first: 'n,,n=user,r=rOprNGfwEbeRWgbNEkqO',
  challenge: 'r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096',
  proof:
    'c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=',
  verdict: 'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=',
}

/** Creates a user directory with one user. The user's principal does not matter here. */
function directory(user: string, password: string, salt: Uint8Array = RFC.salt): UserDirectory {
  const salted = derive(password, salt, PBKDF2_ITERATIONS_MIN)
  const record = createScramPasswordRecord(primitives, { salted, salt, iterations: PBKDF2_ITERATIONS_MIN })
  return { find: (name) => (name === user ? { ...record, principal: CLUSTER_MEMBER_PRINCIPAL } : null) }
}

const users = directory('user', 'pencil')
/** Stands for the handshake frames of a connection. */
const hellos = new Uint8Array(32).fill(1)

interface ExchangeOptions {
  readonly user?: string
  readonly password?: string
  readonly users?: UserDirectory
  /**
   * The handshake frames (hellos) of the connection, as the client and as the server saw them. SCRAM signs
   * them as its channel binding.
   */
  readonly seen?: { readonly client: Uint8Array | null; readonly server: Uint8Array | null }
}

/** Runs an exchange up to the client's proof. `verdict` passes that proof to the server. */
function prove({ user = 'user', password = 'pencil', seen, ...more }: ExchangeOptions = {}) {
  const { client: clientBinding, server: serverBinding } = seen ?? { client: hellos, server: hellos }
  const client = new ScramClient({ primitives, user, binding: clientBinding })
  const server = new ScramServer({
    primitives,
    users: more.users ?? users,
    unknownUsersKey,
    binding: serverBinding,
  })
  const { salt, iterations } = client.onChallenge(server.onFirst(client.first))
  const proof = client.proof(derive(password, salt, iterations))
  return { client, server, proof, verdict: () => server.onFinal(proof) }
}

describe('SCRAM-SHA-256', () => {
  test('reproduces the exchange of RFC 7677 §3', () => {
    const client = new ScramClient({ primitives, binding: null, nonce: RFC.clientNonce, user: 'user' })
    const nonce = RFC.serverNonce
    const server = new ScramServer({ primitives, binding: null, nonce, users, unknownUsersKey })
    expect(client.first).toBe(RFC.first)
    expect(server.onFirst(client.first)).toBe(RFC.challenge)
    const { salt, iterations } = client.onChallenge(RFC.challenge)
    expect(client.proof(derive('pencil', salt, iterations))).toBe(RFC.proof)
    expect(server.onFinal(RFC.proof)).toEqual({
      type: 'proved',
      principal: CLUSTER_MEMBER_PRINCIPAL,
      text: RFC.verdict,
    })
    expect(() => client.onVerdict(RFC.verdict)).not.toThrow()
  })

  test('authenticates both sides when it is bound to their hellos', () => {
    const { client, verdict } = prove()
    const result = verdict()
    if (result.type === 'refused') throw new Error(result.reason)
    expect(result.principal).toBe(CLUSTER_MEMBER_PRINCIPAL)
    expect(() => client.onVerdict(result.text)).not.toThrow()
  })

  test('a wrong password and an unknown user look the same', () => {
    const wrong = prove({ password: 'pencils' }).verdict()
    const unknown = prove({ user: 'nobody' }).verdict()
    expect(wrong).toMatchObject({ type: 'refused', code: 'invalid-proof' })
    expect(unknown).toEqual(wrong)
  })

  test('an unknown user gets a stable salt of its own, and as many iterations as a new user', () => {
    const challengeFor = (user: string) => {
      const client = new ScramClient({ primitives, user, binding: hellos })
      const server = new ScramServer({ primitives, users, unknownUsersKey, binding: hellos })
      return client.onChallenge(server.onFirst(client.first))
    }
    expect(challengeFor('nobody')).toEqual(challengeFor('nobody'))
    expect(challengeFor('nobody').salt).not.toEqual(challengeFor('somebody').salt)
    expect(challengeFor('nobody').iterations).toBe(DEFAULT_PBKDF2_ITERATIONS)
  })

  test('a proof is refused if the hellos were changed in transit', () => {
    const other = new Uint8Array(32).fill(2)
    expect(prove({ seen: { client: hellos, server: other } }).verdict()).toEqual({
      type: 'refused',
      code: 'channel-bindings-dont-match',
      reason: expect.stringContaining('something intercepts the connection'),
    })
  })

  test('a man in the middle cannot replace the channel binding, because the proof signs it', () => {
    const other = new Uint8Array(32).fill(2)
    const { server, proof } = prove({ seen: { client: other, server: hellos } })
    // The channel binding is the first attribute of the message, `c`.
    const expectedBinding = prove().proof.split(',')[0] ?? ''
    const forged = proof.replace(/^c=[^,]+/, expectedBinding)
    expect(server.onFinal(forged)).toMatchObject({ type: 'refused', code: 'invalid-proof' })
  })

  test('an exchange is refused if only one side uses channel binding', () => {
    expect(() => prove({ seen: { client: null, server: hellos } })).toThrow(
      /first SCRAM message is malformed/,
    )
    expect(() => prove({ seen: { client: hellos, server: null } })).toThrow(
      /first SCRAM message is malformed/,
    )
  })

  test('a proof that is replayed from another exchange is refused', () => {
    const before = prove()
    expect(before.verdict().type).toBe('proved')
    expect(() => prove().server.onFinal(before.proof)).toThrow(/nonce does not match/)
  })

  test('a server that has the record of another password refuses the client', () => {
    const impostor = prove({ users: directory('user', 'guessed') })
    expect(impostor.verdict()).toMatchObject({ type: 'refused', code: 'invalid-proof' })
  })

  test('a client throws at the verdict of another exchange, at a refusal, and at an empty signature', () => {
    const { client } = prove()
    expect(() => client.onVerdict(RFC.verdict)).toThrow(/signature is wrong/)
    expect(() => client.onVerdict('e=invalid-proof')).toThrow(/wrong user name or password/)
    expect(() => client.onVerdict('v=')).toThrow(ScramError)
  })

  // A challenge has a nonce `r`, a salt `s` and iterations `i`. Its nonce must extend the client's, 'mine'.
  test.each([
    ['too few iterations', 'r=mineX,s=AAAA,i=1000', /asks for 1000 SCRAM iterations/],
    ['too many iterations', 'r=mineX,s=AAAA,i=9000000', /asks for 9000000 SCRAM iterations/],
    ['a nonce to which the server has added nothing', 'r=mine,s=AAAA,i=4096', /nonce does not match/],
    ['the nonce of another client', 'r=yours,s=AAAA,i=4096', /nonce does not match/],
    ['an empty salt', 'r=mineX,s=,i=4096', /invalid SCRAM challenge/],
    ['a salt that is not base64', 'r=mineX,s=A,i=4096', /invalid SCRAM challenge/],
    ['no text', '', /invalid SCRAM challenge/],
  ])('a challenge with %s is refused', (_, challenge, reason) => {
    const client = new ScramClient({ primitives, user: 'user', binding: hellos, nonce: 'mine' })
    expect(() => client.onChallenge(challenge)).toThrow(ScramError)
    expect(() => client.onChallenge(challenge)).toThrow(reason)
  })

  test('a user name may contain the characters that separate SCRAM’s attributes', () => {
    // SCRAM escapes `,` as `=2C` and `=` as `=3D`. This name has both characters and both escapes.
    const user = 'a=2C,=3Db'
    expect(prove({ user, users: directory(user, 'pencil') }).verdict().type).toBe('proved')
  })

  test('malformed messages of an unauthenticated client are refused', async () => {
    await fc.assert(
      fc.property(fc.string(), fc.string(), (first, final) => {
        const { server } = prove()
        expect(() => server.onFinal(final)).toThrow(ScramError)
        const next = new ScramServer({ primitives, users, unknownUsersKey, binding: hellos })
        expect(() => next.onFirst(first)).toThrow(ScramError)
      }),
      { numRuns: 50 },
    )
  })
})

test('toBase64 agrees with Node.js, and fromBase64 accepts only that canonical form', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 70 }), (bytes) => {
      const text = toBase64(bytes)
      expect(text).toBe(Buffer.from(bytes).toString('base64'))
      expect(fromBase64(text)).toEqual(new Uint8Array(bytes))
    }),
  )
  for (const text of ['A', 'AB', 'AB=', 'AB==CD==', 'A B=', 'AB-_', '====', 'AR==', 'AQ', 'AQ==\n', 'AQé='])
    expect(fromBase64(text), text).toBeNull()
})
