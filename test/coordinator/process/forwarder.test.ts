/**
 * Tests the `CommandForwarder`, which takes commands to the leader. The last three tests are about the
 * commands that a leader proposes through it by itself (`LeaderDuties`).
 */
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
  NO_SESSION,
  type ZnodeCommand,
} from '../../../coordinator/znodes/command.ts'
import { parseEnsembleRows } from '../../../coordinator/znodes/ensemble-rows.ts'
import { FrameError } from '../../../protocol/frame.ts'

/** The time with which the leader stamps commands. */
const WALL_MS = 1234
const SELF = asRaftMemberId('coordinator-1')
const OTHER = asRaftMemberId('coordinator-2')
const THIRD = asRaftMemberId('coordinator-3')
/** A command names its coordinator by the number at the end of the id. */
const MEMBER_NUMBERS = { self: 1, other: 2 }
const SESSION = 5n
const ENSEMBLE = { id: 'ensemble', secret: new Uint8Array(32) }

/** Creates the forwarder of `SELF`. `takeEffects` returns its effects since the last call, as text. */
function newForwarder() {
  const effects: string[] = []
  const forwarder = new CommandForwarder({
    self: SELF,
    number: MEMBER_NUMBERS.self,
    services: {
      sendCommand: (leader, bytes) =>
        effects.push(`send order=${decodeZnodeCommand(bytes).order} to ${leader}`),
      sendRejected: (member, connection) => effects.push(`reject connection ${connection} of ${member}`),
      renewSession: (session) => effects.push(`renew session ${session}`),
      closeClient: (connection) => {
        effects.push(`close connection ${connection}`)
        forwarder.forgetConnection(connection)
      },
      scheduleIterationEnd: () => {},
      wallMs: () => WALL_MS,
    },
  })
  return { forwarder, takeEffects: () => effects.splice(0) }
}

/** A write of `SESSION`. `order` numbers the writes of a connection, and `member` is its coordinator. */
const command = ({
  connection,
  order,
  member = MEMBER_NUMBERS.self,
}: {
  connection: number
  order: number
  member?: number
}): ZnodeCommand => ({
  timeWallMs: 0,
  session: SESSION,
  owner: { member, connection },
  order,
  identities: null,
  op: { type: 'delete', path: '/x', version: -1 },
})

const encodedWriteOfOther = ({ connection }: { connection: number }) =>
  encodeZnodeCommand(command({ connection, order: 1, member: MEMBER_NUMBERS.other }))

test('a command waits while there is no leader, and is sent once there is one', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.forward(command({ connection: 7, order: 1 }))
  forwarder.onLeaderChange(null, asTerm(1))
  expect(takeEffects()).toEqual([])
  forwarder.onLeaderChange(OTHER, asTerm(2))
  expect(takeEffects()).toEqual([`send order=1 to ${OTHER}`])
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
  expect(takeEffects()).toEqual(['close connection 8', `renew session ${SESSION}`])
  expect(
    forwarder.takeProposals().map(({ command: bytes }) => decodeZnodeCommand(bytes).owner?.connection),
  ).toEqual([7])
})

test('a command that opens a session is resent if it may be lost, and its duplicate is ignored', () => {
  const { forwarder, takeEffects } = newForwarder()
  const opening = {
    ...command({ connection: 7, order: 0 }),
    session: NO_SESSION,
    op: { type: 'create-session', timeoutMs: 1 },
  } as const
  forwarder.onLeaderChange(OTHER, asTerm(1))
  forwarder.forward(opening)
  expect(takeEffects()).toEqual([`send order=0 to ${OTHER}`])

  // After a lost link, the connection stays open, and the command is sent again.
  forwarder.onLinkLost(OTHER)
  expect(takeEffects()).toEqual([])
  forwarder.resendLostOpenings()
  expect(takeEffects()).toEqual([`send order=0 to ${OTHER}`])

  // A new leader gets it too.
  forwarder.onLeaderChange(null, asTerm(1))
  forwarder.onLeaderChange(THIRD, asTerm(2))
  expect(takeEffects()).toEqual([`send order=0 to ${THIRD}`])

  // The session opens, and its first write goes to the leader.
  forwarder.onApplied(opening)
  forwarder.forward(command({ connection: 7, order: 1 }))
  takeEffects()
  // A duplicate of the command that opened the session is applied. The write must still count as in flight.
  forwarder.onApplied(opening)
  expect(forwarder.outstanding).toBe(1)
  forwarder.onLinkLost(THIRD)
  expect(takeEffects()).toEqual(['close connection 7'])
})

test('the same leader in the same term does not count as a change of leader', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(1))
  forwarder.forward(command({ connection: 7, order: 1 }))
  forwarder.onLeaderChange(null, asTerm(1))
  forwarder.onLeaderChange(OTHER, asTerm(1))
  expect(takeEffects()).toEqual([`send order=1 to ${OTHER}`])
})

test('only a lost link to the leader closes the connections with forwarded commands', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(1))
  forwarder.forward(command({ connection: 7, order: 1 }))
  expect(takeEffects()).toEqual([`send order=1 to ${OTHER}`])
  forwarder.onLinkLost(THIRD)
  expect(takeEffects(), 'after the link to a follower').toEqual([])
  forwarder.onLinkLost(OTHER)
  expect(takeEffects(), 'after the link to the leader').toEqual(['close connection 7'])
  forwarder.onLinkLost(OTHER)
  expect(takeEffects(), 'after that link once more').toEqual([])
})

test('the leader stamps and proposes what peers forward, and tells them what Raft has rejected', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(SELF, asTerm(3))
  forwarder.onForwarded(OTHER, encodedWriteOfOther({ connection: 40 }))
  forwarder.forward(command({ connection: 7, order: 1 }))
  // Each of the two writes restarts the timeout of its session.
  expect(takeEffects()).toEqual([`renew session ${SESSION}`, `renew session ${SESSION}`])
  const proposals = forwarder.takeProposals()
  expect(proposals.map(({ command: bytes }) => decodeZnodeCommand(bytes).timeWallMs)).toEqual([
    WALL_MS,
    WALL_MS,
  ])
  // Raft rejects both. The peer is told about its connection 40, and our own connection 7 is closed.
  for (const { id } of proposals) forwarder.onRejected(id)
  expect(takeEffects()).toEqual([`reject connection 40 of ${OTHER}`, 'close connection 7'])
})

test('a member that does not lead rejects commands at once', () => {
  const { forwarder, takeEffects } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(3))
  forwarder.onForwarded(OTHER, encodedWriteOfOther({ connection: 40 }))
  expect(takeEffects()).toEqual([`reject connection 40 of ${OTHER}`])
})

test('a malformed command is a FrameError', () => {
  const { forwarder } = newForwarder()
  forwarder.onLeaderChange(OTHER, asTerm(3))
  expect(() => forwarder.onForwarded(OTHER, Uint8Array.of(1, 2, 3))).toThrow(FrameError)
})

/** The id of a proposal is its position in the last batch. */
const FIRST_PROPOSAL = asProposalId(0)

/**
 * Creates a leader whose ensemble has no id yet. A `reconfig` that adds member 2 is under way, and times out
 * after 10 ms, because that member never answers.
 *
 * `proposalsAt` ends an event loop iteration at `nowMs`, and returns the types of its proposals. The first
 * call starts the timeout, and proposes the *founding entry*, which gives the ensemble its id.
 */
function newLeader() {
  const { forwarder } = newForwarder()
  // The tree asks for two voters, while Raft still has member 2 without a vote.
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
  const proposalsAt = ({ nowMs }: { nowMs: number }) => {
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
  expect(proposalsAt({ nowMs: 0 })).toEqual(['founding'])
  forwarder.onRejected(FIRST_PROPOSAL)
  expect(proposalsAt({ nowMs: 1 })).toEqual(['founding'])
  expect(proposalsAt({ nowMs: 2 })).toEqual([])
})

test('the leader proposes abandon-reconfig again after Raft has rejected it, and in a later term', () => {
  const { forwarder, raft, proposalsAt } = newLeader()
  proposalsAt({ nowMs: 0 })
  expect(proposalsAt({ nowMs: 20 })).toEqual(['abandon-reconfig'])
  forwarder.onRejected(FIRST_PROPOSAL)
  expect(proposalsAt({ nowMs: 21 })).toEqual(['abandon-reconfig'])
  expect(proposalsAt({ nowMs: 22 })).toEqual([])
  // Both entries are lost with the leadership. After its next election, the leader proposes the founding
  // entry at once, and waits for the timeout again.
  raft.term = 3
  expect(proposalsAt({ nowMs: 30 })).toEqual(['founding'])
  expect(proposalsAt({ nowMs: 50 })).toEqual(['abandon-reconfig'])
})

test('a reconfig gets its own timeout, even if an identical one ends in the same iteration', () => {
  const { duties, proposalsAt } = newLeader()
  proposalsAt({ nowMs: 0 })
  expect(proposalsAt({ nowMs: 20 })).toEqual(['abandon-reconfig'])
  // The abandon-reconfig and a new, identical reconfig are applied in one iteration. So the tree asks for
  // the same members before and after.
  for (const type of ['ended', 'begun']) duties.onApplied({ reconfig: { type } } as ZnodeCommandResult)
  expect(proposalsAt({ nowMs: 21 })).toEqual([])
  expect(proposalsAt({ nowMs: 40 })).toEqual(['abandon-reconfig'])
})
