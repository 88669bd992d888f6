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
const tokenText = formatJoinToken(secret, fields)
const token = parseJoinToken(tokenText, '--join')
const application = { host: 'fd00::2', ports: [7001], challenge: 'c', answer: 'a' }
const coordinators = [{ id: 'coordinator-1', host: 'fd00::1', peerPort: 2881, clientPort: 2181 }]
const verdict = { clusterId: 'id', secret: 'the secret of this cluster', coordinators }

function authenticateOrThrow(request: string) {
  const join = authenticateJoinRequest(request, { secret, cluster })
  if (join.type === 'refused') throw new Error(join.reason)
  return join
}

afterEach(() => void vi.useRealTimers())

describe('a token', () => {
  test('names its cluster, its CA and a node, in one word that a shell does not change', () => {
    expect(token).toMatchObject(fields)
    expect(tokenText).toMatch(/^cat1_[\w-]+$/)
  })

  test('from an earlier build can still be read, because a node may restart with its old --join option', () => {
    const old = parseJoinToken(
      'cat1_ASNFZ4mrze8AayPa0lzc0C6ZOT8tRGf7HLXk79AAMTAuMC4wLjE6ODAwMXX9ohE',
      '--join',
    )
    expect(old).toMatchObject({ cluster, id: '', caPin: null, address: { host: '10.0.0.1', port: 8001 } })
  })

  test('is refused if it is cut off or has a wrong character anywhere', () => {
    for (let at = 0; at < tokenText.length; at++) {
      const mistyped = tokenText.slice(0, at) + (tokenText[at] === 'A' ? 'B' : 'A') + tokenText.slice(at + 1)
      for (const damaged of [tokenText.slice(0, at), mistyped])
        expect(() => parseJoinToken(damaged, '--join')).toThrow(/not a token|cut off or mistyped/)
    }
  })
})

describe('the exchange of a token', () => {
  test('gives the secret to the node that has asked, and not to another holder of the token', () => {
    const request = buildJoinRequest(token, application)
    const join = authenticateOrThrow(request.text)
    expect(join.application).toEqual(application)
    const reply = join.reply(verdict)
    expect(request.readReply(reply)).toEqual(verdict)
    expect(buildJoinRequest(token, application).readReply(reply)).toBeNull()
  })

  const authenticateWith = (changeOfToken: object, receiver = { secret, cluster }) =>
    authenticateJoinRequest(buildJoinRequest({ ...token, ...changeOfToken }, application).text, receiver)

  test.each([
    { what: 'of another cluster', change: { cluster: 'ff'.repeat(8) }, reason: 'other-cluster' },
    { what: 'with a changed expiry', change: { expires: token.expires + 1 }, reason: 'wrong-token' },
    { what: 'with a changed id', change: { id: newTokenRecord().id }, reason: 'wrong-token' },
  ])('refuses a token $what', ({ change, reason }) => {
    expect(authenticateWith(change)).toEqual({ type: 'refused', reason })
  })

  test('refuses a token that was made with another secret', () => {
    const receiver = { secret: new ClusterSecret(Buffer.from('another')), cluster }
    expect(authenticateWith({}, receiver)).toEqual({ type: 'refused', reason: 'wrong-token' })
  })

  test('refuses an expired token', () => {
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

  test('refuses malformed requests and replies', () => {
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

  /**
   * Returns the next step of the node with this number, or undefined if it does nothing.
   *
   * In `ensemble`, `1 2?` means that coordinator 1 votes and coordinator 2 is a learner. Coordinators 8 and 9
   * belong to no node. `coordinator` is the state that the node remembers of its own coordinator. `lost`
   * means that this coordinator was a member, and that its directory is gone.
   */
  function nextStep(
    ensemble: string,
    number: number,
    coordinator: LocalNodeInfo['coordinator'] | 'lost',
    { host = `h${number}`, ...more }: Partial<EnsembleView & { host: string }> = {},
  ) {
    const lines = ensemble.split(' ').map(([n, learnerMark]) => {
      return `server.${n}=h${n}:2881:3881:${learnerMark ? 'observer' : 'participant'};h${n}:2181`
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
    { rule: 'a second node adds its coordinator', ensemble: '1', node: 2, coordinator: 'none', step: 'add' },
    {
      rule: 'an added coordinator is started',
      ensemble: '1 2?',
      node: 2,
      coordinator: 'none',
      step: 'start',
    },
    {
      rule: 'the second voter waits for the third',
      ensemble: '1 2?',
      node: 2,
      coordinator: 'member',
      step: undefined,
    },
    {
      rule: 'two learners are promoted together',
      ensemble: '1 2? 3?',
      node: 2,
      coordinator: 'member',
      step: promote(2, 3),
    },
    {
      rule: 'a third voter is promoted alone',
      ensemble: '1 2 3?',
      node: 3,
      coordinator: 'member',
      step: promote(3),
    },
    {
      rule: 'learners count towards the three coordinators',
      ensemble: '1 2? 3?',
      node: 4,
      coordinator: 'none',
      step: undefined,
    },
    { rule: 'a later node fills a gap', ensemble: '1 2', node: 4, coordinator: 'none', step: 'add' },
    {
      rule: 'a coordinator that the ensemble lacks retires',
      ensemble: '1 2',
      node: 3,
      coordinator: 'member',
      step: 'retire',
    },
    {
      rule: 'a removed coordinator retires',
      ensemble: '1 2',
      node: 3,
      coordinator: 'removed',
      step: 'retire',
    },
    {
      rule: 'a lost coordinator is removed first',
      ensemble: '1 2 3',
      node: 3,
      coordinator: 'lost',
      step: remove(3),
    },
    {
      rule: 'a lost coordinator retires after its removal',
      ensemble: '1 2',
      node: 3,
      coordinator: 'lost',
      step: 'retire',
    },
    {
      rule: 'extra voters stay if no option names a number',
      ensemble: '1 2 3 8 9',
      node: 3,
      coordinator: 'member',
      step: undefined,
    },
    {
      rule: 'a learner without a node is not counted',
      ensemble: '1 2? 9?',
      node: 2,
      coordinator: 'member',
      step: undefined,
    },
    {
      rule: 'a learner without a node is not promoted',
      ensemble: '1 2? 3? 9?',
      node: 3,
      coordinator: 'member',
      step: promote(2, 3),
    },
  ] as const)('$rule', ({ ensemble, node, coordinator, step }) => {
    expect(nextStep(ensemble, node, coordinator)).toEqual(step)
  })

  test.each([
    {
      rule: 'a fourth node adds its coordinator',
      voters: 5,
      ensemble: '1 2 3',
      node: 4,
      coordinator: 'none',
      step: 'add',
    },
    {
      rule: 'the fourth voter waits for the fifth',
      voters: 5,
      ensemble: '1 2 3 4?',
      node: 4,
      coordinator: 'member',
      step: undefined,
    },
    {
      rule: 'the last two are promoted together',
      voters: 5,
      ensemble: '1 2 3 4? 5?',
      node: 4,
      coordinator: 'member',
      step: promote(4, 5),
    },
    {
      rule: 'three voters do not wait for five',
      voters: 5,
      ensemble: '1 2? 3?',
      node: 2,
      coordinator: 'member',
      step: promote(2, 3),
    },
    {
      rule: 'a fourth learner is left out',
      voters: 5,
      ensemble: '1 2? 3? 4?',
      node: 2,
      coordinator: 'member',
      step: promote(2, 3),
    },
    {
      rule: 'the newest voter leaves',
      voters: 3,
      ensemble: '1 2 3 4 5',
      node: 1,
      coordinator: 'member',
      step: remove(5),
    },
    {
      rule: 'a learner leaves before a voter',
      voters: 3,
      ensemble: '1 2? 3 4',
      node: 1,
      coordinator: 'member',
      step: remove(2),
    },
    {
      rule: 'a voter without a node stays',
      voters: 3,
      ensemble: '1 2 3 9',
      node: 1,
      coordinator: 'member',
      step: remove(3),
    },
  ] as const)('towards $voters voters: $rule', ({ voters, ensemble, node, coordinator, step }) => {
    expect(nextStep(ensemble, node, coordinator, wanting(voters))).toEqual(step)
  })

  test('prefers to remove the coordinator of a node that is down', () => {
    expect(
      nextStep('1 2 3 4 5', 1, 'member', { ...wanting(3), registered: ['n1', 'n3', 'n4', 'n5'] }),
    ).toEqual(remove(2))
  })

  test('adds no coordinator at the address of another coordinator, or while the node is drained', () => {
    expect(nextStep('1 2', 4, 'none', { host: 'h2' })).toBeUndefined()
    expect(nextStep('1 2', 4, 'none', { drained: ['n4'] })).toBeUndefined()
  })
})
