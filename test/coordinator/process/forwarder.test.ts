import { expect, test } from 'vitest'
import { CommandForwarder } from '../../../coordinator/process/forwarder.ts'
import { asProposalId, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import {
  decodeZnodeCommand,
  encodeZnodeCommand,
  type ZnodeCommand,
} from '../../../coordinator/znodes/command.ts'
import { FrameError } from '../../../protocol/frame.ts'

const SELF = asRaftMemberId('coordinator-1')
const OTHER = asRaftMemberId('coordinator-2')

/**
 * Creates the forwarder of coordinator 1. `take` returns its effects since the last call, as text: `close 7`
 * closes client connection 7, and `heard 5` notes that session 5 is alive.
 */
function newForwarder() {
  const effects: string[] = []
  const subject = new CommandForwarder({
    self: SELF,
    number: 1,
    services: {
      sendCommand: (leader, bytes) => effects.push(`send ${leader} order=${decodeZnodeCommand(bytes).order}`),
      sendRejected: (member, connection) => effects.push(`rejected ${member} ${connection}`),
      heard: (session) => effects.push(`heard ${session}`),
      closeClient: (connection) => {
        effects.push(`close ${connection}`)
        subject.drop(connection)
      },
      touched: () => {},
      wallMs: () => 1234,
    },
  })
  return { subject, take: () => effects.splice(0) }
}

/** A write of session 5. `order` numbers the writes of a connection, and `member` is its coordinator. */
const command = (connection: number, order: number, member = 1): ZnodeCommand => ({
  timeWallMs: 0,
  session: 5n,
  owner: { member, connection },
  order,
  identities: null,
  op: { type: 'delete', path: '/x', version: -1 },
})

test('commands wait while there is no leader, and none is lost', () => {
  const { subject, take } = newForwarder()
  subject.forward(command(7, 1))
  subject.onRole(null, asTerm(1))
  expect(take()).toEqual([])
  subject.onRole(OTHER, asTerm(2))
  expect(take()).toEqual([`send ${OTHER} order=1`])
})

test('a new leader closes exactly the connections whose commands went to the old one', () => {
  const { subject, take } = newForwarder()
  subject.onRole(OTHER, asTerm(1))
  subject.forward(command(7, 1))
  subject.forward(command(8, 1))
  subject.forward(command(8, 2))
  subject.onApplied(command(7, 1))
  subject.onApplied(command(8, 1))
  take()
  subject.onRole(null, asTerm(1))
  subject.forward(command(7, 2))
  subject.forward(command(8, 3))
  subject.onRole(SELF, asTerm(2))
  expect(take()).toEqual(['close 8', 'heard 5'])
  expect(
    subject.takeProposals().map(({ command: bytes }) => decodeZnodeCommand(bytes).owner?.connection),
  ).toEqual([7])
})

test('a command that opens a session is repeated if it may have been lost, and counts once', () => {
  const { subject, take } = newForwarder()
  const opening = { ...command(7, 0), session: 0n, op: { type: 'create-session', timeoutMs: 1 } } as const
  subject.onRole(OTHER, asTerm(1))
  subject.forward(opening)
  subject.onLinkLost(OTHER)
  expect(take()).toEqual([`send ${OTHER} order=0`])
  subject.repeatOpenings()
  expect(take()).toEqual([`send ${OTHER} order=0`])
  subject.onRole(null, asTerm(1))
  subject.onRole(asRaftMemberId('coordinator-3'), asTerm(2))
  expect(take()).toEqual(['send coordinator-3 order=0'])
  subject.onApplied(opening)
  subject.forward(command(7, 1))
  take()
  // A duplicate of the command that opened the session is applied. The write must still count as in flight.
  subject.onApplied(opening)
  expect(subject.outstanding).toBe(1)
  subject.onLinkLost(asRaftMemberId('coordinator-3'))
  expect(take()).toEqual(['close 7'])
})

test('the same leader in the same term does not count as a change of leader', () => {
  const { subject, take } = newForwarder()
  subject.onRole(OTHER, asTerm(1))
  subject.forward(command(7, 1))
  subject.onRole(null, asTerm(1))
  subject.onRole(OTHER, asTerm(1))
  expect(take()).toEqual([`send ${OTHER} order=1`])
})

test('a lost link to the leader closes the connections with forwarded commands, and other lost links close none', () => {
  const { subject, take } = newForwarder()
  subject.onRole(OTHER, asTerm(1))
  subject.forward(command(7, 1))
  subject.onLinkLost(asRaftMemberId('coordinator-3'))
  subject.onLinkLost(OTHER)
  subject.onLinkLost(OTHER)
  expect(take()).toEqual([`send ${OTHER} order=1`, 'close 7'])
})

test('the leader stamps and proposes what peers forward, and tells them what it did not propose', () => {
  const { subject, take } = newForwarder()
  subject.onRole(SELF, asTerm(3))
  subject.onForwarded(OTHER, encodeZnodeCommand(command(40, 1, 2)))
  subject.forward(command(7, 1))
  const proposals = subject.takeProposals()
  expect(proposals.map(({ command: bytes }) => decodeZnodeCommand(bytes).timeWallMs)).toEqual([1234, 1234])
  subject.onRejected(asProposalId(0))
  subject.onRejected(asProposalId(1))
  expect(take()).toEqual(['heard 5', 'heard 5', `rejected ${OTHER} 40`, 'close 7'])
})

test('a member that does not lead rejects commands at once, and a peer that sends garbage is cut off', () => {
  const { subject, take } = newForwarder()
  subject.onRole(OTHER, asTerm(3))
  subject.onForwarded(OTHER, encodeZnodeCommand(command(40, 1, 2)))
  expect(take()).toEqual([`rejected ${OTHER} 40`])
  expect(() => subject.onForwarded(OTHER, Uint8Array.of(1, 2, 3))).toThrow(FrameError)
})
