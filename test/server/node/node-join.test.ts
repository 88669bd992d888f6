import { afterEach, describe, expect, test, vi } from 'vitest'
import { parseEnsembleRows } from '../../../coordinator/znodes/ensemble-rows.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'
import {
  chooseEnsembleStep,
  type EnsembleView,
  type LocalNodeInfo,
} from '../../../server/node/ensemble-step.ts'
import { authenticateJoinRequest, buildJoinRequest } from '../../../server/node/join-messages.ts'
import { DEFAULT_NODE_PORTS } from '../../../server/node/node-directory.ts'
import { formatJoinToken, newTokenRecord, parseJoinToken } from '../../../server/node/token.ts'

const secret = new ClusterSecret(Buffer.from('the secret of this cluster'))
const cluster = '0123456789abcdef'
const address = { host: 'fd00::1', port: 8001 }
const fields = { ...newTokenRecord(), cluster, usesTls: true, caPin: 'ab'.repeat(16), address }
const text = formatJoinToken(secret, fields)
const token = parseJoinToken(text, '--join')
const application = { host: 'fd00::2', ports: [7001], challenge: 'c', answer: 'a' }
const coordinators = [{ id: 'coordinator-1', host: 'fd00::1', peerPort: 2881, clientPort: 2181 }]
const verdict = { clusterId: 'id', secret: 'the secret of this cluster', coordinators }

function accepted(request: string) {
  const join = authenticateJoinRequest(request, { secret, cluster })
  if (join.type === 'refused') throw new Error(join.reason)
  return join
}

afterEach(() => void vi.useRealTimers())

describe('a token', () => {
  test('names its cluster, its CA and a node, in one word that a shell does not change', () => {
    expect(token).toMatchObject(fields)
    expect(text).toMatch(/^cat1_[\w-]+$/)
  })

  test('of an earlier build can still be read, because the options of a restart may have it', () => {
    const old = parseJoinToken(
      'cat1_ASNFZ4mrze8AayPa0lzc0C6ZOT8tRGf7HLXk79AAMTAuMC4wLjE6ODAwMXX9ohE',
      '--join',
    )
    expect(old).toMatchObject({ cluster, id: '', caPin: null, address: { host: '10.0.0.1', port: 8001 } })
  })

  test('is refused if it is cut off or has a wrong character anywhere', () => {
    for (let at = 0; at < text.length; at++) {
      const mistyped = text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1)
      for (const damaged of [text.slice(0, at), mistyped])
        expect(() => parseJoinToken(damaged, '--join')).toThrow(/not a token|cut off or mistyped/)
    }
  })
})

describe('the exchange of a token', () => {
  test('gives the secret to the node that has asked, and not to another holder of the token', () => {
    const request = buildJoinRequest(token, application)
    const join = accepted(request.text)
    expect(join.application).toEqual(application)
    const reply = join.reply(verdict)
    expect(request.readReply(reply)).toEqual(verdict)
    expect(buildJoinRequest(token, application).readReply(reply)).toBeNull()
  })

  test('refuses another cluster, another secret, a changed expiry and an expired token', () => {
    const authenticateWith = (change: object, at = { secret, cluster }) =>
      authenticateJoinRequest(buildJoinRequest({ ...token, ...change }, application).text, at)
    expect(authenticateWith({ cluster: 'ff'.repeat(8) })).toEqual({
      type: 'refused',
      reason: 'other-cluster',
    })
    expect(authenticateWith({}, { secret: new ClusterSecret(Buffer.from('another')), cluster })).toEqual({
      type: 'refused',
      reason: 'wrong-token',
    })
    expect(authenticateWith({ expires: token.expires + 1 })).toEqual({
      type: 'refused',
      reason: 'wrong-token',
    })
    expect(authenticateWith({ id: newTokenRecord().id })).toEqual({ type: 'refused', reason: 'wrong-token' })
    vi.useFakeTimers({ now: token.expires * 1000 + 1 })
    expect(authenticateWith({})).toEqual({ type: 'refused', reason: 'expired' })
  })

  test('refuses a request whose public key was replaced', () => {
    const [one, other] = [1, 2].map(() => JSON.parse(buildJoinRequest(token, application).text))
    const forged = JSON.stringify({ ...one, publicKey: other.publicKey })
    expect(authenticateJoinRequest(forged, { secret, cluster })).toEqual({
      type: 'refused',
      reason: 'wrong-token',
    })
  })

  test('refuses requests and replies that are not ours', () => {
    const empty = JSON.stringify({ cluster, id: token.id, expires: token.expires, publicKey: '', sealed: '' })
    for (const junk of ['', 'null', '{}', empty]) {
      expect(authenticateJoinRequest(junk, { secret, cluster })).toEqual({
        type: 'refused',
        reason: expect.stringMatching(/no-request|wrong-token/),
      })
      expect(buildJoinRequest(token, application).readReply(junk)).toBeNull()
    }
  })
})

describe('the next step of a node', () => {
  const roster = [1, 2, 3, 4, 5].map((number) => ({ number, id: `${number}`, host: `h${number}` }))
  const remove = (number: number) => ({ remove: number })
  const promote = (...numbers: number[]) => ({ promote: numbers })

  /** In `ensemble`, `1 2?` means that coordinator 1 votes and coordinator 2 is a learner. */
  function nextAction(
    ensemble: string,
    number: number,
    coordinator: LocalNodeInfo['coordinator'] | 'lost',
    { host = `h${number}`, ...more }: Partial<EnsembleView & { host: string }> = {},
  ) {
    const lines = ensemble.split(' ').map(([n, learns]) => {
      return `server.${n}=h${n}:2881:3881:${learns ? 'observer' : 'participant'};h${n}:2181`
    })
    const rows = parseEnsembleRows(lines.join(',')) ?? []
    const registered = roster.map((node) => `n${node.number}`)
    const next = chooseEnsembleStep(
      { rows, roster, options: {}, registered, drained: [], ...more },
      {
        number,
        host,
        ports: DEFAULT_NODE_PORTS,
        coordinator: coordinator === 'lost' ? 'member' : coordinator,
        hasLostCoordinator: coordinator === 'lost',
      },
    )
    if (next?.type === 'remove') return remove(next.number)
    return next?.type === 'promote' ? promote(...next.learners.map((row) => row.number)) : next?.type
  }
  const wanting = (coordinators: 3 | 5) => ({ options: { coordinators } })

  test.each([
    ['1', 2, 'none', 'add'],
    ['1 2?', 2, 'none', 'start'],
    ['1 2?', 2, 'member', undefined],
    ['1 2? 3?', 2, 'member', promote(2, 3)],
    ['1 2 3?', 3, 'member', promote(3)],
    ['1 2? 3?', 4, 'none', undefined],
    ['1 2', 4, 'none', 'add'],
    ['1 2', 3, 'member', 'retire'],
    ['1 2', 3, 'removed', 'retire'],
    ['1 2 3', 3, 'lost', remove(3)],
    ['1 2', 3, 'lost', 'retire'],
    ['1 2 3 8 9', 3, 'member', undefined],
    ['1 2? 9?', 2, 'member', undefined],
    ['1 2? 3? 9?', 3, 'member', promote(2, 3)],
  ] as const)(
    'in the ensemble %s, node %i with the coordinator %s: %j',
    (ensemble, number, role, expected) => {
      expect(nextAction(ensemble, number, role)).toEqual(expected)
    },
  )

  test.each([
    [5, '1 2 3', 4, 'none', 'add'],
    [5, '1 2 3 4?', 4, 'member', undefined],
    [5, '1 2 3 4? 5?', 4, 'member', promote(4, 5)],
    [5, '1 2? 3?', 2, 'member', promote(2, 3)],
    [5, '1 2? 3? 4?', 2, 'member', promote(2, 3)],
    [3, '1 2 3 4 5', 1, 'member', remove(5)],
    [3, '1 2? 3 4', 1, 'member', remove(2)],
    [3, '1 2 3 9', 1, 'member', remove(3)],
  ] as const)(
    'towards %i voters, in %s, node %i with the coordinator %s: %j',
    (count, ensemble, number, role, expected) => {
      expect(nextAction(ensemble, number, role, wanting(count))).toEqual(expected)
    },
  )

  test('removes the coordinator of a node that is down first', () => {
    expect(
      nextAction('1 2 3 4 5', 1, 'member', { ...wanting(3), registered: ['n1', 'n3', 'n4', 'n5'] }),
    ).toEqual(remove(2))
  })

  test('adds no coordinator at the address of another, or while the node is drained', () => {
    expect(nextAction('1 2', 4, 'none', { host: 'h2' })).toBeUndefined()
    expect(nextAction('1 2', 4, 'none', { drained: ['n4'] })).toBeUndefined()
  })
})
