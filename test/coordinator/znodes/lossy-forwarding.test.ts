import fc from 'fast-check'
import { expect, test } from 'vitest'
import { CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { type Log, QueueDriver } from './queue-driver.ts'
import { create } from './tree-driver.ts'

const CONNECTIONS = [1, 2]
const SETUP_XID = 0

interface Client {
  readonly member: number
  readonly connection: number
}

const directoryOf = ({ member, connection }: Client) => `/${member}${connection}`

type Step =
  | { readonly type: 'write' | 'read'; readonly member: number; readonly connection: number }
  /**
   * Decides the fate of a command that a member has forwarded to the leader: it is committed, lost, or
   * committed twice. `isNewest` picks the newest command in flight instead of the oldest.
   */
  | { readonly type: 'commit' | 'lose' | 'twice'; readonly member: number; readonly isNewest: boolean }
  | { readonly type: 'apply'; readonly member: number }

const member = fc.nat(1)
const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  fc.record({
    type: fc.constantFrom('write', 'read'),
    member,
    connection: fc.constantFrom(...CONNECTIONS),
  }),
  fc.record({ type: fc.constantFrom('commit', 'commit', 'lose', 'twice'), member, isNewest: fc.boolean() }),
  fc.record({ type: fc.constant('apply'), member }),
) as fc.Arbitrary<Step>

/**
 * Two members with two client sessions each. Each client creates znodes in a directory of its own, and
 * lists them.
 */
class World {
  readonly log: Log = []
  readonly members = [new QueueDriver(this.log, 1), new QueueDriver(this.log, 2)]
  /** The requests of each client, by its directory. Their xids count from 1. */
  readonly sent = new Map<string, ('write' | 'read')[]>()

  constructor() {
    for (const [member, driver] of this.members.entries()) {
      for (const connection of CONNECTIONS) {
        this.sent.set(directoryOf({ member, connection }), [])
        driver.connect(connection)
        driver.request(connection, SETUP_XID, create(directoryOf({ member, connection })))
      }
      driver.commit()
    }
    // A create is forwarded only after its session has opened, so the setup takes several rounds.
    for (let round = 0; round < 2; round += 1) {
      for (const driver of this.members) driver.applyAll()
      for (const driver of this.members) driver.commit()
    }
    for (const driver of this.members) driver.applyAll()
  }

  run(step: Step): void {
    const driver = this.members[step.member] ?? expect.fail('unknown member')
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
        driver.request(step.connection, requests.length, request)
        break
      }
      case 'apply':
        driver.applyOne()
        break
      default: {
        const command = step.isNewest ? driver.forwarded.pop() : driver.forwarded.shift()
        if (command === undefined) break
        if (step.type !== 'lose') this.log.push(command)
        if (step.type === 'twice') this.log.push(command)
      }
    }
  }

  /**
   * Stops losing commands. Each client sends one more write, which reveals whether its earlier writes were
   * lost. Then every request must be answered.
   */
  settle(): void {
    for (const member of this.members.keys())
      for (const connection of CONNECTIONS) this.run({ type: 'write', member, connection })
    for (let round = 0; round < 3; round += 1) {
      for (const driver of this.members) driver.commit()
      for (const driver of this.members) driver.applyAll()
    }
  }
}

/** Expects one reply to each request, and that each reply reflects exactly the client's earlier writes. */
function expectRepliesInOrder(world: World, client: Client): void {
  const directory = directoryOf(client)
  const requests = world.sent.get(directory) ?? expect.fail('unknown client')
  const driver = world.members[client.member] ?? expect.fail('unknown member')
  const replies = driver.replies.filter(
    ({ connection, xid }) => connection === client.connection && xid > SETUP_XID,
  )
  expect(replies.map(({ xid }) => xid)).toEqual(requests.map((_, i) => i + 1))

  let written = 0
  for (const [i, { err, response }] of replies.entries()) {
    expect(err).toBe(0)
    if (requests[i] === 'write') {
      expect(response).toEqual({ type: 'create', path: `${directory}/${String(written).padStart(10, '0')}` })
      written += 1
    } else {
      expect(response).toMatchObject({ children: { length: written } })
    }
  }
}

test('if forwards are lost, repeated or reordered, writes apply once, replies keep their order, and reads see earlier writes', () => {
  fc.assert(
    fc.property(fc.array(stepArbitrary, { maxLength: 80 }), (steps) => {
      const world = new World()
      for (const step of steps) world.run(step)
      world.settle()

      for (const member of world.members.keys())
        for (const connection of CONNECTIONS) expectRepliesInOrder(world, { member, connection })
      expect(world.members[0]?.tree).toEqual(world.members[1]?.tree)
    }),
    { numRuns: 300 },
  )
})
