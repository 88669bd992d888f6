/**
 * Tests the observer that keeps its own copy of the committed znode tree, and the rule with which it checks
 * that one configuration of a chain may follow another.
 */
import { describe, expect, test } from 'vitest'
import { CoordinatorStateMachine } from '../../../coordinator/process/state-machine.ts'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { asLogIndex, asTerm } from '../../../coordinator/raft/ids.ts'
import { OPEN_ACL } from '../../../coordinator/znodes/acl.ts'
import {
  encodeZnodeCommand,
  NO_SESSION,
  type ZnodeCommand,
  type ZnodeCommandOp,
} from '../../../coordinator/znodes/command.ts'
import { newZnode, type SessionOwnerConnection, type ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import { type ChainConfig, chainConfigToJson } from '../../../protocol/chain-config.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { ANY_VERSION, CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import {
  CommittedZnodeTreeObserver,
  checkEphemeralOwners,
} from '../../../workbench/sim/observer/tree-observer.ts'
import type { ObservedCoordinator } from '../../../workbench/sim/observer/view.ts'
import { checkConfigTransition } from '../../../workbench/sim/rules/configurations.ts'

/** The connection on which the session of each test is opened. */
const OWNER: SessionOwnerConnection = { member: 1, connection: 1 }

/**
 * Builds the configuration of an epoch from members such as `n1 n2* n3- n4/2`. `*` marks a member that does
 * not serve yet, `-` one that is leaving, and `/2` its second incarnation.
 */
function config(epoch: number, members: string): ChainConfig {
  return {
    chain: asChainId('c0'),
    epoch: asEpoch(epoch),
    members: members.split(' ').map((word) => ({
      server: asServerId(/^[a-z0-9]+/.exec(word)?.[0] ?? ''),
      incarnation: asIncarnation(Number(/\/(\d+)/.exec(word)?.[1] ?? 1)),
      serving: !word.includes('*'),
      leaving: word.includes('-'),
    })),
    joining: null,
    slots: [[0, 16_383]],
  }
}

/** Feeds committed entries to the observer. `epochChanges` lists the changes of epoch that it reports. */
class Log {
  readonly epochChanges: string[] = []
  readonly observer: CommittedZnodeTreeObserver
  #index = 0
  /** The number of the latest write on the session's connection. A write out of this order is ignored. */
  #order = 0

  constructor(coordinators: ObservedCoordinator[] = []) {
    this.observer = new CommittedZnodeTreeObserver(
      { coordinators, servers: [] },
      {
        onConfig: (before, after) => this.epochChanges.push(`${before?.epoch ?? 0} to ${after.epoch}`),
      },
    )
  }

  /** Builds the next entry, without committing it. */
  entry(session: bigint, op: ZnodeCommandOp): LogEntry {
    const isOrdered = op.type !== 'expire-session' && op.type !== 'create-session'
    const command: ZnodeCommand = {
      timeWallMs: 1,
      session,
      owner: op.type === 'expire-session' ? null : OWNER,
      order: isOrdered ? ++this.#order : 0,
      identities: null,
      op,
    }
    return { index: asLogIndex(++this.#index), term: asTerm(1), command: encodeZnodeCommand(command) }
  }

  commit(session: bigint, op: ZnodeCommandOp): void {
    this.observer.commit(this.entry(session, op), 'coordinator-1')
  }

  commitCommand(command: ZnodeCommand): void {
    const entry = { index: asLogIndex(++this.#index), term: asTerm(1), command: encodeZnodeCommand(command) }
    this.observer.commit(entry, 'coordinator-1')
  }

  /** Opens a session, and returns its id. Its writes 1 to 3 create the parents of the tests' znodes. */
  openSession(): bigint {
    this.commit(NO_SESSION, { type: 'create-session', timeoutMs: 1_000 })
    const session = [...this.observer.tree.sessions.keys()][0] ?? NO_SESSION
    for (const path of ['/catenary', '/catenary/chains', '/catenary/servers']) this.create(session, path, '')
    return session
  }

  create(session: bigint, path: string, data: string, flags: number = CREATE_FLAGS.persistent): void {
    this.commit(session, { type: 'create', path, data: new TextEncoder().encode(data), acl: OPEN_ACL, flags })
  }
}

describe('the observer of the committed tree', () => {
  test('reports every configuration, and when each znode has changed', () => {
    const log = new Log()
    const session = log.openSession()
    log.create(session, '/catenary/chains/c0', chainConfigToJson(config(1, 'n1 n2')))
    const createdAt = log.observer.tree.zxid
    const updatedAt = createdAt + 1
    log.commit(session, {
      type: 'setData',
      path: '/catenary/chains/c0',
      data: new TextEncoder().encode(chainConfigToJson(config(2, 'n1'))),
      version: ANY_VERSION,
    })
    expect(log.epochChanges).toEqual(['0 to 1', '1 to 2'])
    expect(log.observer.config('c0')?.epoch).toBe(2)

    const dataChangeAfter = (zxid: number) => log.observer.firstChange('data', '/catenary/chains/c0', zxid)
    expect(dataChangeAfter(createdAt)).toBe(updatedAt)
    expect(dataChangeAfter(updatedAt)).toBeNull()
    // Only the creation has changed the children of the parent.
    const childChangeAfter = (zxid: number) => log.observer.firstChange('child', '/catenary/chains', zxid)
    expect(childChangeAfter(createdAt - 1)).toBe(createdAt)
    expect(childChangeAfter(createdAt)).toBeNull()
  })

  test('deletes a server’s registration from its tree when the session expires', () => {
    const log = new Log()
    const session = log.openSession()
    const registration = {
      server: 'n1',
      incarnation: 4,
      host: 'n1',
      port: 1,
      httpPort: 0,
      zone: '',
      dataId: '',
      holds: {},
    }
    log.create(session, '/catenary/servers/n1', JSON.stringify(registration), CREATE_FLAGS.ephemeral)
    expect(log.observer.tree.nodes.has('/catenary/servers/n1')).toBe(true)
    log.commit(session, { type: 'expire-session' })
    expect(log.observer.tree.nodes.has('/catenary/servers/n1')).toBe(false)
  })

  test('SessionFifo: catches a write out of order, and a session that returns to an old connection', () => {
    const log = new Log()
    const session = log.openSession()
    const [oldConnection, newConnection] = [OWNER.connection, OWNER.connection + 1]
    const write = (connection: number, { order }: { order: number }) => {
      const owner = { ...OWNER, connection }
      const op: ZnodeCommandOp = { type: 'setData', path: '/', data: null, version: ANY_VERSION }
      return log.commitCommand({ timeWallMs: 1, session, owner, order, identities: null, op })
    }
    const resume = (connection: number) => {
      const owner = { ...OWNER, connection }
      const op: ZnodeCommandOp = { type: 'resume-session', timeoutMs: 1_000 }
      log.commitCommand({ timeWallMs: 1, session, owner, order: 0, identities: null, op })
    }

    // A correct tree ignores wrong writes, so the observer does not throw. Writes 1 to 3 were made above.
    write(oldConnection, { order: 4 })
    write(oldConnection, { order: 4 }) // a duplicate has no effect
    write(oldConnection, { order: 6 }) // a write that skips a number has no effect
    resume(newConnection)
    write(oldConnection, { order: 5 }) // a write from the old connection has no effect
    write(newConnection, { order: 1 }) // the new connection counts from 1
    resume(oldConnection) // the return to the old connection is refused

    // Now damage the tree, so that it accepts what it must ignore.
    const sessionState = log.observer.tree.sessions.get(session)
    if (sessionState === undefined) throw new Error('no session')
    sessionState.order = 2 // as if an entry had been applied that was never committed
    expect(() => write(newConnection, { order: 3 })).toThrow(/SessionFifo.*write 3 of.*after write 1 of/)

    sessionState.newestConnection.clear() // as if the tree had forgotten the newer connection
    expect(() => resume(oldConnection)).toThrow(/SessionFifo.*gets session.*back/)
  })

  test('EphemeralOwner: catches an ephemeral znode whose session does not exist', () => {
    const log = new Log()
    const session = log.openSession()
    log.create(session, '/mine', '', CREATE_FLAGS.ephemeral)
    const { tree } = log.observer
    expect(() => checkEphemeralOwners(tree, 'coordinator-1')).not.toThrow()
    tree.nodes.set('/ghost', newZnode({ ephemeralOwner: 0xdeadn }))
    expect(() => checkEphemeralOwners(tree, 'coordinator-1')).toThrow(/EphemeralOwner.*\/ghost.*dead/)
  })

  test('StateMachineSafety: catches a tree that is ahead of the log, or differs at the same zxid', () => {
    const machine = new CoordinatorStateMachine()
    let tree: ZnodeTree = machine.tree
    const view: ObservedCoordinator = {
      name: 'coordinator-2',
      raft: null,
      get tree() {
        return tree
      },
    }
    const log = new Log([view])
    const entry = log.entry(NO_SESSION, { type: 'create-session', timeoutMs: 1_000 })
    machine.apply(entry) // before it is committed
    expect(() => log.observer.checkAfterEvent(view)).toThrow(
      /StateMachineSafety.*has applied 1, committed are 0/,
    )
    log.observer.commit(entry, 'coordinator-1')
    expect(() => log.observer.checkWholeState()).not.toThrow()
    // This tree claims the same zxid, but lacks the session.
    tree = new CoordinatorStateMachine().tree
    tree.zxid = 1
    expect(() => log.observer.checkWholeState()).toThrow(/StateMachineSafety.*coordinator-2.*differs at 1/)
  })
})

describe('configurations that follow each other', () => {
  test.each([
    ['the tail is dropped', config(1, 'n1 n2 n3'), config(2, 'n1 n2')],
    ['a member is added that does not serve yet', config(1, 'n1 n2'), config(2, 'n1 n2 n3*')],
    ['a new member begins to serve', config(1, 'n1 n2*'), config(2, 'n1 n2')],
    ['a leaving member is dropped', config(1, 'n1 n2-'), config(2, 'n1')],
    [
      'the chain restarts from a new incarnation of a member',
      config(7, 'n1 n2'),
      { ...config(8, 'n2/2'), histories: [{ since: asEpoch(8), id: 1 }] },
    ],
  ])('are accepted if %s', (_, before, after) => {
    expect(() => checkConfigTransition(before, after)).not.toThrow()
  })

  test.each([
    ['EpochFence', 'an epoch is skipped', config(1, 'n1 n2'), config(3, 'n1')],
    ['EpochFence', 'an epoch is used twice', config(2, 'n1 n2'), config(2, 'n1')],
    ['ServingNeverEmpty', 'no member serves', config(1, 'n1'), config(2, 'n2*')],
    ['ServingNeverEmpty', 'the only member left did not serve before', config(1, 'n1 n2*'), config(2, 'n2')],
    ['ServingNeverEmpty', 'an unknown server replaces all members', config(1, 'n1'), config(2, 'n4')],
    ['HandoffBeforeServing', 'a new member serves at once', config(1, 'n1'), config(2, 'n1 n2')],
    ['HandoffBeforeServing', 'a new incarnation serves at once', config(1, 'n1 n2'), config(2, 'n1 n2/2')],
    ['UpdatePropagation', 'the members change their order', config(1, 'n1 n2'), config(2, 'n2 n1')],
  ])('violate %s if %s', (invariant, _, before, after) => {
    expect(() => checkConfigTransition(before, after)).toThrow(new RegExp(`^${invariant}`))
  })

  test('may skip epochs and replace all members in an operator’s reset, if a member serves', () => {
    const isReset = true
    expect(() => checkConfigTransition(config(3, 'n1'), config(9, 'n4'), isReset)).not.toThrow()
    expect(() => checkConfigTransition(config(3, 'n1'), config(9, 'n4*'), isReset)).toThrow(
      /ServingNeverEmpty/,
    )
  })
})
