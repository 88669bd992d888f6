/**
 * A node joins a cluster in two stages. It exchanges a token for the cluster's secret. Then it decides, step
 * by step, whether its coordinator becomes a member of the ensemble.
 */
import { afterEach, describe, expect, test, vi } from 'vitest'
import { parseEnsembleRows } from '../../../coordinator/znodes/ensemble-rows.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'
import {
  chooseEnsembleStep,
  type EnsembleView,
  type LocalNodeInfo,
} from '../../../server/node/ensemble-step.ts'
import {
  authenticateJoinRequest,
  buildJoinRequest,
  type JoinDecision,
} from '../../../server/node/join-messages.ts'
import { DEFAULT_NODE_PORTS } from '../../../server/node/node-directory.ts'
import { formatJoinToken, newTokenRecord, parseJoinToken } from '../../../server/node/token.ts'

const secret = new ClusterSecret(Buffer.from('the secret of this cluster'))
const cluster = '0123456789abcdef'
const address = { host: 'fd00::1', port: 8001 }
const tokenFields = { ...newTokenRecord(), cluster, usesTls: true, caFingerprint: 'ab'.repeat(16), address }
const tokenText = formatJoinToken(secret, tokenFields)
const token = parseJoinToken(tokenText, '--join')
/** A joining node sends its application, and gets the decision in the reply. */
const application = { host: 'fd00::2', ports: [7001], challenge: 'c', answer: 'a' }
const coordinators = [{ id: 'coordinator-1', host: 'fd00::1', peerPort: 2881, clientPort: 2181 }]
const decision: JoinDecision = {
  type: 'admitted',
  clusterId: 'id',
  secret: 'the secret of this cluster',
  coordinators,
}

function authenticateOrThrow(request: string) {
  const join = authenticateJoinRequest(request, { secret, cluster })
  if (join.type === 'refused') throw new Error(join.reason)
  return join
}

afterEach(() => void vi.useRealTimers())

describe('a token', () => {
  test('names its cluster, its CA and a node, in one word that a shell does not change', () => {
    expect(token).toMatchObject(tokenFields)
    expect(tokenText).toMatch(/^cat1_[\w-]+$/)
  })

  test('is refused if it is cut off or has a wrong character anywhere', () => {
    for (let at = 0; at < tokenText.length; at++) {
      const mistyped = tokenText.slice(0, at) + (tokenText[at] === 'A' ? 'B' : 'A') + tokenText.slice(at + 1)
      const reason = at < 'cat1_'.length ? 'not a token' : 'cut off or mistyped'
      for (const damaged of [tokenText.slice(0, at), mistyped])
        expect(() => parseJoinToken(damaged, '--join')).toThrow(reason)
    }
  })
})

describe('the exchange of a token', () => {
  test('gives the secret to the node that has asked, and not to another holder of the token', () => {
    const request = buildJoinRequest(token, application)
    const join = authenticateOrThrow(request.text)
    expect(join.application).toEqual(application)
    const reply = join.reply(decision)
    expect(request.readReply(reply)).toEqual(decision)
    expect(buildJoinRequest(token, application).readReply(reply)).toBeNull()
  })

  test.for<JoinDecision>([{ type: 'problem', problem: 'no' }, { type: 'empty' }, { type: 'founded' }])(
    'delivers the decision $type',
    (sent) => {
      const request = buildJoinRequest(token, application)
      expect(request.readReply(authenticateOrThrow(request.text).reply(sent))).toEqual(sent)
    },
  )

  /** Returns what a node of the cluster makes of a request whose token has some fields changed. */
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
    vi.useFakeTimers({ now: token.expires * 1000 + 1 }) // `expires` is in seconds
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
    const unsealed = JSON.stringify({
      cluster,
      id: token.id,
      expires: token.expires,
      publicKey: '',
      sealed: '',
    })
    for (const { junk, reason } of [
      { junk: '', reason: 'no-request' },
      { junk: 'null', reason: 'no-request' },
      { junk: '{}', reason: 'no-request' },
      { junk: unsealed, reason: 'wrong-token' }, // it has all fields, but nothing proves the token
    ]) {
      expect(authenticateJoinRequest(junk, { secret, cluster })).toEqual({ type: 'refused', reason })
      expect(buildJoinRequest(token, application).readReply(junk)).toBeNull()
    }
  })
})

describe('the next step of a node', () => {
  // The cluster has five nodes. Node 2 has the host h2, the server n2, and the coordinator 2 if it runs one.
  const roster = [1, 2, 3, 4, 5].map((number) => ({ number, id: `${number}`, host: `h${number}` }))
  const remove = (number: number) => ({ remove: number })
  const promote = (...numbers: number[]) => ({ promote: numbers })

  interface Situation extends Partial<EnsembleView> {
    /** `1 2?` means that coordinator 1 is a voter and 2 is a learner. 8 and 9 belong to no node. */
    readonly ensemble: string
    /** The number of the node that decides. */
    readonly node: number
    /** What the node remembers of its own coordinator. `lost` is a member whose directory is gone. */
    readonly coordinator: LocalNodeInfo['coordinator'] | 'lost'
    readonly host?: string
  }

  /** Returns the next step of the node, or 'nothing'. By default, all servers are up and none is drained. */
  function nextStep({ ensemble, node, coordinator, host = `h${node}`, ...view }: Situation) {
    const lines = ensemble.split(' ').map(([n, learnerMark]) => {
      return `server.${n}=h${n}:2881:3881:${learnerMark ? 'observer' : 'participant'};h${n}:2181`
    })
    const rows = parseEnsembleRows(lines.join(',')) ?? []
    const registered = roster.map(({ number }) => `n${number}`)
    const next = chooseEnsembleStep(
      { rows, roster, options: {}, registered, drained: [], ...view },
      {
        number: node,
        host,
        ports: DEFAULT_NODE_PORTS,
        coordinator: coordinator === 'lost' ? 'member' : coordinator,
        hasLostCoordinator: coordinator === 'lost',
      },
    )
    if (next === null) return 'nothing'
    if (next.type === 'remove') return remove(next.number)
    return next.type === 'promote' ? promote(...next.learners.map((row) => row.number)) : next.type
  }

  // No option sets the size of the ensemble here, so it grows to three. Promotions keep the voters odd.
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
      rule: 'a learner waits, because it would make two voters',
      ensemble: '1 2?',
      node: 2,
      coordinator: 'member',
      step: 'nothing',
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
      step: 'nothing',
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
      step: 'nothing',
    },
    {
      rule: 'a learner without a node is not counted',
      ensemble: '1 2? 9?',
      node: 2,
      coordinator: 'member',
      step: 'nothing',
    },
    {
      rule: 'a learner without a node is not promoted',
      ensemble: '1 2? 3? 9?',
      node: 3,
      coordinator: 'member',
      step: promote(2, 3),
    },
  ] as const)('$rule', ({ ensemble, node, coordinator, step }) => {
    expect(nextStep({ ensemble, node, coordinator })).toEqual(step)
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
      rule: 'a learner waits, because it would make four voters',
      voters: 5,
      ensemble: '1 2 3 4?',
      node: 4,
      coordinator: 'member',
      step: 'nothing',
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
      rule: 'two learners make three voters, without waiting for five',
      voters: 5,
      ensemble: '1 2? 3?',
      node: 2,
      coordinator: 'member',
      step: promote(2, 3),
    },
    {
      rule: 'the last learner is not promoted, because it would make four voters',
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
      rule: 'a voter without a node stays, so the newest voter with a node leaves',
      voters: 3,
      ensemble: '1 2 3 9',
      node: 1,
      coordinator: 'member',
      step: remove(3),
    },
  ] as const)('towards $voters voters: $rule', ({ voters, ensemble, node, coordinator, step }) => {
    expect(nextStep({ ensemble, node, coordinator, options: { coordinators: voters } })).toEqual(step)
  })

  test('prefers to remove the coordinator of a node that is down', () => {
    const step = nextStep({
      ensemble: '1 2 3 4 5',
      node: 1,
      coordinator: 'member',
      options: { coordinators: 3 },
      registered: ['n1', 'n3', 'n4', 'n5'], // node 2 is down
    })
    expect(step).toEqual(remove(2))
  })

  test('adds no coordinator at the address of another coordinator, or while the node is drained', () => {
    const withGap = { ensemble: '1 2', node: 4, coordinator: 'none' } as const
    expect(nextStep(withGap)).toBe('add')
    expect(nextStep({ ...withGap, host: 'h2' })).toBe('nothing')
    expect(nextStep({ ...withGap, drained: ['n4'] })).toBe('nothing')
  })
})
