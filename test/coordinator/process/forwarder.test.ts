import { expect, test } from 'vitest'
import { decodeFoundingEntry } from '../../../coordinator/process/ensemble.ts'
import { CommandForwarder } from '../../../coordinator/process/forwarder.ts'
import { LeaderDuties } from '../../../coordinator/process/leader-duties.ts'
import { rowToRaftMember } from '../../../coordinator/process/member-addresses.ts'
import { asProposalId, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import type { ZnodeCommandResult } from '../../../coordinator/znodes/apply.ts'
import {
  decodeZnodeCommand,
  encodeZnodeCommand,
  type ZnodeCommand,
} from '../../../coordinator/znodes/command.ts'
import { parseEnsembleRows } from '../../../coordinator/znodes/ensemble-rows.ts'
import { FrameError } from '../../../protocol/frame.ts'

/** The time with which the leader stamps commands. */
const WALL_MS = 1234
const SELF = asRaftMemberId('coordinator-1')
const ENSEMBLE = { id: 'ensemble', secret: new Uint8Array(32) }
const OTHER = asRaftMemberId('coordinator-2')

/**
 * Creates the forwarder of coordinator 1. `takeEffects` returns its effects since the last call, as text:
 * `close 7` closes client connection 7, and `heard 5` notes that session 5 is alive.
 */
function newForwarder() {
  const effects: string[] = []
  const forwarder = new CommandForwarder({
    self: SELF,
    number: 1,
    services: {
      sendCommand: (leader, bytes) => effects.push(`send ${leader} order=${decodeZnodeCommand(bytes).order}`),
      sendRejected: (member, connection) => effects.push(`rejected ${member} ${connection}`),
      renewSession: (session) => effects.push(`heard ${session}`),
      closeClient: (connection) => {
        effects.push(`close ${connection}`)
        forwarder.forgetConnection(connection)
      },
      scheduleIterationEnd: () => {},
      wallMs: () => WALL_MS,
    },
  })
  return { forwarder, takeEffects: () => effects.splice(0) }
}

/** A write of session 5. `order` numbers the writes of a connection, and `member` is its coordinator. */
const command = ({
  connection,
  order,
  member = 1,
}: {
  connection: number
  order: number
  member?: number
}): ZnodeCommand => ({
  timeWallMs: 0,
  session: 5n,
  owner: { member, connection },
  order,
  identities: null,
  op: { type: 'delete', path: '/x', version: -1 },
})

test('commands wait while there is no leader, and none is lost', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.forward(command({ connection: 7, order: 1 }))
  forwarder.onLeaderChange(null, asTerm(1))
  expect(takeEffects()).toEqual([])
  forwarder.onLeaderChange(OTHER, asTerm(2))
  expect(takeEffects()).toEqual([`send ${OTHER} order=1`])
})

test('a change of leader closes exactly the connections whose commands went to the old leader', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(1))
  forwarder.forward(command({ connection: 7, order: 1 }))
  forwarder.forward(command({ connection: 8, order: 1 }))
  forwarder.forward(command({ connection: 8, order: 2 }))
  // Connection 7 gets its only write applied. Connection 8 still has its second one at the old leader.
  forwarder.onApplied(command({ connection: 7, order: 1 }))
  forwarder.onApplied(command({ connection: 8, order: 1 }))
  takeEffects()
  forwarder.onLeaderChange(null, asTerm(1))
  // Both write again during the election. The new leader proposes only the write of connection 7.
  forwarder.forward(command({ connection: 7, order: 2 }))
  forwarder.forward(command({ connection: 8, order: 3 }))
  forwarder.onLeaderChange(SELF, asTerm(2))
  expect(takeEffects()).toEqual(['close 8', 'heard 5'])
  expect(
    forwarder.takeProposals().map(({ command: bytes }) => decodeZnodeCommand(bytes).owner?.connection),
  ).toEqual([7])
})

test('a command that opens a session is repeated if it may have been lost, and counts once', () => {
  const { forwarder, takeEffects } = newForwarder()
  const opening = {
    ...command({ connection: 7, order: 0 }),
    session: 0n,
    op: { type: 'create-session', timeoutMs: 1 },
  } as const
  forwarder.onLeaderChange(OTHER, asTerm(1))
  forwarder.forward(opening)
  expect(takeEffects()).toEqual([`send ${OTHER} order=0`])

  // After a lost link, the connection stays open, and the command is sent again.
  forwarder.onLinkLost(OTHER)
  expect(takeEffects()).toEqual([])
  forwarder.resendLostOpenings()
  expect(takeEffects()).toEqual([`send ${OTHER} order=0`])

  // A new leader gets it too.
  forwarder.onLeaderChange(null, asTerm(1))
  forwarder.onLeaderChange(asRaftMemberId('coordinator-3'), asTerm(2))
  expect(takeEffects()).toEqual(['send coordinator-3 order=0'])
  forwarder.onApplied(opening)
  forwarder.forward(command({ connection: 7, order: 1 }))
  takeEffects()
  // A duplicate of the command that opened the session is applied. The write must still count as in flight.
  forwarder.onApplied(opening)
  expect(forwarder.outstanding).toBe(1)
  forwarder.onLinkLost(asRaftMemberId('coordinator-3'))
  expect(takeEffects()).toEqual(['close 7'])
})

test('the same leader in the same term does not count as a change of leader', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(1))
  forwarder.forward(command({ connection: 7, order: 1 }))
  forwarder.onLeaderChange(null, asTerm(1))
  forwarder.onLeaderChange(OTHER, asTerm(1))
  expect(takeEffects()).toEqual([`send ${OTHER} order=1`])
})

test('a lost link to the leader closes the connections with forwarded commands, and other lost links close none', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(1))
  forwarder.forward(command({ connection: 7, order: 1 }))
  expect(takeEffects()).toEqual([`send ${OTHER} order=1`])
  forwarder.onLinkLost(asRaftMemberId('coordinator-3'))
  expect(takeEffects(), 'after the link to a follower').toEqual([])
  forwarder.onLinkLost(OTHER)
  expect(takeEffects(), 'after the link to the leader').toEqual(['close 7'])
  forwarder.onLinkLost(OTHER)
  expect(takeEffects(), 'after that link once more').toEqual([])
})

test('the leader stamps and proposes what peers forward, and tells them what Raft has rejected', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(SELF, asTerm(3))
  forwarder.onForwarded(OTHER, encodeZnodeCommand(command({ connection: 40, order: 1, member: 2 })))
  forwarder.forward(command({ connection: 7, order: 1 }))
  const proposals = forwarder.takeProposals()
  expect(proposals.map(({ command: bytes }) => decodeZnodeCommand(bytes).timeWallMs)).toEqual([
    WALL_MS,
    WALL_MS,
  ])
  // Raft rejects both. The peer is told about its connection 40, and our own connection 7 is closed.
  forwarder.onRejected(asProposalId(0))
  forwarder.onRejected(asProposalId(1))
  expect(takeEffects()).toEqual(['heard 5', 'heard 5', `rejected ${OTHER} 40`, 'close 7'])
})

test('a member that does not lead rejects commands at once', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(3))
  forwarder.onForwarded(OTHER, encodeZnodeCommand(command({ connection: 40, order: 1, member: 2 })))
  expect(takeEffects()).toEqual([`rejected ${OTHER} 40`])
})

test('a malformed command is a FrameError', () => {
  const { forwarder } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(3))
  expect(() => forwarder.onForwarded(OTHER, Uint8Array.of(1, 2, 3))).toThrow(FrameError)
})

/**
 * Creates a leader whose ensemble has no id yet, and whose `reconfig` times out after 10 ms, because the new
 * member never answers. `proposalsAt` ends an event loop iteration, and returns the types of its proposals.
 */
function newLeader() {
  const { forwarder } = newForwarder()
  const reconfig = [1, 2].map((n) => `server.${n}=h${n}:2881:3881:participant;h${n}:2181`).join('\n')
  const members = (parseEnsembleRows(reconfig) ?? []).map((row) => ({
    ...rowToRaftMember(row, []),
    voter: row.number === 1,
  }))
  const role = { type: 'leader', noopIndex: 1, transfer: null, progress: new Map() }
  const raft = { role, term: 1, commit: 1, memberships: [{ index: 1, members }] }
  const duties = new LeaderDuties({
    settings: { reconfigTimeoutMs: 10 },
    environment: { crypto: { newEnsemble: () => ENSEMBLE } },
    machine: { ensemble: null, tree: { reconfig } },
    raftHost: { raft },
    forwarder,
  } as unknown as ConstructorParameters<typeof LeaderDuties>[0])
  const proposalsAt = (nowMs: number) => {
    duties.onIterationEnd(nowMs)
    return forwarder
      .takeProposals()
      .map(({ command: bytes }) =>
        decodeFoundingEntry(bytes) ? 'founding' : decodeZnodeCommand(bytes).op.type,
      )
  }
  return { forwarder, duties, raft, proposalsAt }
}

test('the leader proposes the founding entry again only if Raft has rejected it', () => {
  const { forwarder, proposalsAt } = newLeader()
  expect(proposalsAt(0)).toEqual(['founding'])
  forwarder.onRejected(asProposalId(0))
  expect(proposalsAt(1)).toEqual(['founding'])
  expect(proposalsAt(2)).toEqual([])
})

test('the leader proposes abandon-reconfig again after Raft has rejected it, and in a later term', () => {
  const { forwarder, raft, proposalsAt } = newLeader()
  proposalsAt(0)
  expect(proposalsAt(20)).toEqual(['abandon-reconfig'])
  forwarder.onRejected(asProposalId(0))
  expect(proposalsAt(21)).toEqual(['abandon-reconfig'])
  expect(proposalsAt(22)).toEqual([])
  // The entry is lost with the leadership. After its next election, the leader waits for the timeout again.
  raft.term = 3
  expect(proposalsAt(30)).toEqual(['founding'])
  expect(proposalsAt(50)).toEqual(['abandon-reconfig'])
})

test('a reconfig gets its own timeout, even if an identical one ends in the same iteration', () => {
  const { duties, proposalsAt } = newLeader()
  proposalsAt(0)
  expect(proposalsAt(20)).toEqual(['abandon-reconfig'])
  // Both entries are applied in one iteration, so the tree shows the same members before and after.
  for (const type of ['ended', 'begun']) duties.onApplied({ reconfig: { type } } as ZnodeCommandResult)
  expect(proposalsAt(21)).toEqual([])
  expect(proposalsAt(40)).toEqual(['abandon-reconfig'])
})
