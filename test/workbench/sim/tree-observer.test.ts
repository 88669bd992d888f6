import { describe, expect, test } from 'vitest'
import { CoordinatorStateMachine } from '../../../coordinator/process/state-machine.ts'
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { asLogIndex, asTerm } from '../../../coordinator/raft/ids.ts'
import { OPEN_ACL } from '../../../coordinator/znodes/acl.ts'
import {
  encodeZnodeCommand,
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

const OWNER: SessionOwnerConnection = { member: 1, connection: 1 }

/**
 * Parses `n1 n2* n3-`. `*` marks a member that does not serve yet, `-` one that is leaving, and `/2`
 * incarnation 2.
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
  #order = 0

  constructor(coordinators: ObservedCoordinator[] = []) {
    this.observer = new CommittedZnodeTreeObserver(
      { coordinators, servers: [] },
      {
        onConfig: (before, after) => this.epochChanges.push(`${before?.epoch ?? 0} to ${after.epoch}`),
      },
    )
  }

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

  /** Opens a session, creates three znodes in it, and returns the session's id. */
  begin(): bigint {
    this.commit(0n, { type: 'create-session', timeoutMs: 1_000 })
    const session = [...this.observer.tree.sessions.keys()][0] ?? 0n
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
    const session = log.begin()
    log.create(session, '/catenary/chains/c0', chainConfigToJson(config(1, 'n1 n2')))
    const { zxid } = log.observer.tree
    log.commit(session, {
      type: 'setData',
      path: '/catenary/chains/c0',
      data: new TextEncoder().encode(chainConfigToJson(config(2, 'n1'))),
      version: ANY_VERSION,
    })
    expect(log.epochChanges).toEqual(['0 to 1', '1 to 2'])
    expect(log.observer.config('c0')?.epoch).toBe(2)
    expect(log.observer.firstChange('data', '/catenary/chains/c0', zxid)).toBe(zxid + 1)
    expect(log.observer.firstChange('data', '/catenary/chains/c0', zxid + 1)).toBeNull()
    expect(log.observer.firstChange('child', '/catenary/chains', zxid - 1)).toBe(zxid)
    expect(log.observer.firstChange('child', '/catenary/chains', zxid)).toBeNull()
  })

  test('deletes a server’s registration from its tree when the session expires', () => {
    const log = new Log()
    const session = log.begin()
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
    const session = log.begin()
    const write = (order: number, connection = OWNER.connection) => {
      const owner = { ...OWNER, connection }
      const op: ZnodeCommandOp = { type: 'setData', path: '/', data: null, version: ANY_VERSION }
      return log.commitCommand({ timeWallMs: 1, session, owner, order, identities: null, op })
    }
    const resume = (connection: number) => {
      const owner = { ...OWNER, connection }
      const op: ZnodeCommandOp = { type: 'resume-session', timeoutMs: 1_000 }
      log.commitCommand({ timeWallMs: 1, session, owner, order: 0, identities: null, op })
    }

    // Correct behaviour raises no alarm. The session has made writes 1 to 3 so far.
    write(4)
    write(4) // a duplicate has no effect
    write(6) // a write that skips a number has no effect
    resume(OWNER.connection + 1)
    write(5) // a write from the old connection has no effect
    write(1, OWNER.connection + 1) // the new connection counts from 1
    resume(OWNER.connection) // the return to the old connection is refused

    const sessionState = log.observer.tree.sessions.get(session)
    if (sessionState === undefined) throw new Error('no session')
    sessionState.order = 2 // as if an entry had been applied that was never committed
    expect(() => write(3, OWNER.connection + 1)).toThrow(/SessionFifo.*write 3 of.*after write 1 of/)

    sessionState.newestConnection.clear() // as if the tree had forgotten the newer connection
    expect(() => resume(OWNER.connection)).toThrow(/SessionFifo.*gets session.*back/)
  })

  test('EphemeralOwner: catches a znode that outlives its session', () => {
    const log = new Log()
    const session = log.begin()
    log.create(session, '/mine', '', CREATE_FLAGS.ephemeral)
    const { tree } = log.observer
    expect(() => checkEphemeralOwners(tree, 'coordinator-1')).not.toThrow()
    // Session 77 does not exist. The message shows its id in hexadecimal, as 4d.
    tree.nodes.set('/ghost', newZnode({ ephemeralOwner: 77n }))
    expect(() => checkEphemeralOwners(tree, 'coordinator-1')).toThrow(/EphemeralOwner.*\/ghost.*4d/)
  })

  test('StateMachineSafety: catches a member whose tree differs at the same zxid, or is ahead of the log', () => {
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
    const entry = log.entry(0n, { type: 'create-session', timeoutMs: 1_000 })
    machine.apply(entry)
    expect(() => log.observer.checkAfterEvent(view)).toThrow(
      /StateMachineSafety.*has applied 1, committed are 0/,
    )
    log.observer.commit(entry, 'coordinator-1')
    expect(() => log.observer.checkWholeState()).not.toThrow()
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
    ['the chain restarts from a new incarnation of a member', config(7, 'n1 n2'), config(8, 'n2/2')],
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

  test('may skip epochs and replace all members by an operator’s override, if a member serves', () => {
    const isOverride = true
    expect(() => checkConfigTransition(config(3, 'n1'), config(9, 'n4'), isOverride)).not.toThrow()
    expect(() => checkConfigTransition(config(3, 'n1'), config(9, 'n4*'), isOverride)).toThrow(
      /ServingNeverEmpty/,
    )
  })
})
