/**
 * A member of the ensemble forwards its clients' writes to the leader, which appends them to the log. This
 * test loses, repeats and reorders the forwarded commands at random. The clients must not notice.
 */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { type Log, QueueDriver } from './queue-driver.ts'
import { create } from './tree-driver.ts'

const MEMBER_IDS = [1, 2]
const CONNECTIONS = [1, 2]
/** An xid is the id of a request. The request with this one creates a client's directory. */
const SETUP_XID = 0

interface Client {
  readonly member: number
  readonly connection: number
}

const CLIENTS: readonly Client[] = MEMBER_IDS.flatMap((member) =>
  CONNECTIONS.map((connection) => ({ member, connection })),
)
const directoryOf = ({ member, connection }: Client) => `/member${member}-connection${connection}`

type Step =
  | { readonly type: 'write' | 'read'; readonly member: number; readonly connection: number }
  /**
   * Decides the fate of a command that a member has forwarded to the leader: it is committed, lost, or
   * committed twice. `isNewest` picks the newest command in flight instead of the oldest.
   */
  | { readonly type: 'commit' | 'lose' | 'commit-twice'; readonly member: number; readonly isNewest: boolean }
  /** The member applies the next entry of the log. */
  | { readonly type: 'apply'; readonly member: number }

const anyMember = fc.constantFrom(...MEMBER_IDS)
const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  fc.record({
    type: fc.constantFrom('write', 'read'),
    member: anyMember,
    connection: fc.constantFrom(...CONNECTIONS),
  }),
  fc.record({
    type: fc.constantFrom('commit', 'commit', 'lose', 'commit-twice'),
    member: anyMember,
    isNewest: fc.boolean(),
  }),
  fc.record({ type: fc.constant('apply'), member: anyMember }),
) as fc.Arbitrary<Step>

/**
 * Two members with two client sessions each. Each client creates znodes in a directory of its own, and
 * lists them.
 */
class World {
  readonly log: Log = []
  /** The request queue of each member. */
  readonly drivers = MEMBER_IDS.map((member) => new QueueDriver(this.log, member))
  /** The requests of each client, by its directory. Their xids count from 1. */
  readonly sent = new Map<string, ('write' | 'read')[]>()

  constructor() {
    for (const member of MEMBER_IDS) {
      const driver = this.driverOf(member)
      for (const connection of CONNECTIONS) {
        this.sent.set(directoryOf({ member, connection }), [])
        driver.connect(connection)
        driver.request(connection, SETUP_XID, create(directoryOf({ member, connection })))
      }
      driver.commit()
    }
    // A create is forwarded only after its session has opened, so the setup takes several rounds.
    for (let round = 0; round < 2; round += 1) {
      for (const driver of this.drivers) driver.applyAll()
      for (const driver of this.drivers) driver.commit()
    }
    for (const driver of this.drivers) driver.applyAll()
  }

  driverOf(member: number): QueueDriver {
    return this.drivers[MEMBER_IDS.indexOf(member)] ?? expect.fail('unknown member')
  }

  run(step: Step): void {
    const driver = this.driverOf(step.member)
    switch (step.type) {
      case 'write':
      case 'read': {
        const path = directoryOf(step)
        const requests = this.sent.get(path) ?? expect.fail('unknown client')
        requests.push(step.type)
        // The sequential names show the order in which the writes were applied.
        const request =
          step.type === 'write'
            ? create(`${path}/`, CREATE_FLAGS.sequential)
            : ({ type: 'getChildren', path, watch: false } as const)
        const xid = requests.length
        driver.request(step.connection, xid, request)
        break
      }
      case 'apply':
        driver.applyOne()
        break
      default: {
        const command = step.isNewest ? driver.forwarded.pop() : driver.forwarded.shift()
        if (command === undefined) break
        if (step.type !== 'lose') this.log.push(command)
        if (step.type === 'commit-twice') this.log.push(command)
      }
    }
  }

  /**
   * Stops losing commands. Each client sends one more write, which reveals whether its earlier writes were
   * lost. Then every request must be answered.
   */
  heal(): void {
    for (const client of CLIENTS) this.run({ type: 'write', ...client })
    // One round reveals the gaps, and the members forward the lost commands again. Later rounds apply them.
    for (let round = 0; round < 3; round += 1) {
      for (const driver of this.drivers) driver.commit()
      for (const driver of this.drivers) driver.applyAll()
    }
  }
}

/** Expects one reply to each request, and that each reply reflects exactly the client's earlier writes. */
function expectRepliesInOrder(world: World, client: Client): void {
  const directory = directoryOf(client)
  const requests = world.sent.get(directory) ?? expect.fail('unknown client')
  const driver = world.driverOf(client.member)
  const replies = driver.replies.filter(
    ({ connection, xid }) => connection === client.connection && xid > SETUP_XID,
  )
  expect(replies.map(({ xid }) => xid)).toEqual(requests.map((_, i) => i + 1))

  let written = 0
  for (const [i, { err, response }] of replies.entries()) {
    expect(err).toBe(ZK_ERRORS.Ok)
    if (requests[i] === 'write') {
      expect(response).toEqual({ type: 'create', path: `${directory}/${String(written).padStart(10, '0')}` })
      written += 1
    } else {
      expect(response).toMatchObject({ children: { length: written } })
    }
  }
}

test('writes apply once, replies keep their order, and reads see the client’s earlier writes', async () => {
  await fc.assert(
    fc.property(fc.array(stepArbitrary, { maxLength: 80 }), (steps) => {
      const world = new World()
      for (const step of steps) world.run(step)
      world.heal()

      for (const client of CLIENTS) expectRepliesInOrder(world, client)
      expect(world.driverOf(1).tree).toEqual(world.driverOf(2).tree)
    }),
    { numRuns: 300 },
  )
})
