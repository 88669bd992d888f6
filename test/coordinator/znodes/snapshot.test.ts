/** Tests the encodings of the tree's snapshots, and of the commands in the log. */
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { applyCommandToTree } from '../../../coordinator/znodes/apply.ts'
import {
  decodeZnodeCommand,
  encodeZnodeCommand,
  stampCommandWithWallTime,
  type ZnodeCommand,
  type ZnodeCommandOp,
} from '../../../coordinator/znodes/command.ts'
import { decodeTreeSnapshot, encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import { newTreeWithBuiltInZnodes, type ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import { JuteError } from '../../../protocol/zookeeper/jute.ts'
import { CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { isRefused } from '../../protocol/refusal.ts'
import { check, create, create2, multi, openTree, remove, setData } from './tree-driver.ts'

// The names are few, so that operations often hit the same znodes. Some paths are invalid.
const path = fc.constantFrom('/a', '/b', '/a/x', '/a/y', '/b/x', '/a/x/z', '/zookeeper', '/', '/a//b', 'a')
const ANY_VERSION = -1
// A value that is listed several times is drawn more often.
const version = fc.constantFrom(ANY_VERSION, ANY_VERSION, 0, 1)
// The flags of a create are 0 persistent, 1 ephemeral, 2 sequential, and 3 both. 9 is invalid.
const flags = fc.constantFrom(0, 0, 1, 2, 3, 9)
const data = fc.option(fc.uint8Array({ maxLength: 3 }), { nil: null })
const simpleOp = fc.oneof(
  fc.record({ path, flags, data }).map((r) => ({ ...create(r.path, r.flags), data: r.data })),
  fc.record({ path, flags }).map((r) => create2(r.path, r.flags)),
  fc.record({ path, version }).map((r) => remove(r.path, r.version)),
  fc.record({ path, version, data }).map((r) => ({ ...setData(r.path, '', r.version), data: r.data })),
  fc.record({ path, version }).map((r) => check(r.path, r.version)),
)
const sessionOp: fc.Arbitrary<ZnodeCommandOp> = fc.constantFrom<ZnodeCommandOp>(
  { type: 'closeSession' },
  { type: 'create-session', timeoutMs: 4_000 },
  { type: 'resume-session', timeoutMs: 5_000 },
  { type: 'expire-session' },
  { type: 'noop' },
)
const step = fc.record({
  op: fc.oneof(
    { weight: 6, arbitrary: simpleOp },
    { weight: 2, arbitrary: fc.array(simpleOp, { maxLength: 5 }).map((ops) => multi(...ops)) },
    { weight: 2, arbitrary: sessionOp },
  ),
  /** Picks one of the existing sessions. */
  sessionIndex: fc.nat(5),
  /** If not null, the command comes from a new connection at this member, not from the session's owner. */
  otherMember: fc.constantFrom(null, null, null, null, null, 1, 2),
  /**
   * The writes of a connection are numbered 1, 2, 3 and so on. This offset is added to the correct number, so
   * 0 means no mistake.
   */
  orderOffset: fc.constantFrom(0, 0, 0, 0, 0, 0, -1, 1),
})
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never

/** Converts a random step into a command for the current state of the tree. */
function commandOf(tree: ZnodeTree, { op, sessionIndex, otherMember, orderOffset }: Step): ZnodeCommand {
  const timeWallMs = 1_000 + tree.zxid
  const newConnectionAt = (member: number) => ({ member, connection: tree.zxid + 1 })
  const sessions = [...tree.sessions.values()]
  const session = sessions[sessionIndex % Math.max(1, sessions.length)]
  if (session === undefined || op.type === 'create-session') {
    // The new session opens at one of three members.
    const owner = newConnectionAt(1 + (sessionIndex % 3))
    return {
      timeWallMs,
      session: 0n,
      owner,
      order: 0,
      identities: null,
      op: { type: 'create-session', timeoutMs: 4_000 },
    }
  }
  if (op.type === 'expire-session' || op.type === 'noop') {
    return { timeWallMs, session: session.id, owner: null, order: 0, identities: null, op }
  }
  const owner = otherMember === null ? session.owner : newConnectionAt(otherMember)
  return {
    timeWallMs,
    session: session.id,
    owner,
    order: session.order + 1 + orderOffset,
    identities: null,
    op,
  }
}

describe('the same log gives the same tree', () => {
  test('a member that restores a snapshot at any point has the same results and the same final tree', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 60 }), fc.nat(59), (steps, snapshotAt) => {
        const direct = newTreeWithBuiltInZnodes()
        let restored = newTreeWithBuiltInZnodes()
        for (const [i, next] of steps.entries()) {
          if (i === snapshotAt) restored = decodeTreeSnapshot(encodeTreeSnapshot(restored))
          // `direct` applies the command as it was built. `restored` applies it after encoding and decoding,
          // as if it came from the log. Both trees must behave the same.
          const command = commandOf(direct, next)
          const decoded = decodeZnodeCommand(encodeZnodeCommand(command))
          expect(decoded).toEqual(command)
          expect(applyCommandToTree(restored, i + 1, decoded)).toEqual(
            applyCommandToTree(direct, i + 1, command),
          )
        }
        expect(encodeTreeSnapshot(restored)).toEqual(encodeTreeSnapshot(direct))
        expect(decodeTreeSnapshot(encodeTreeSnapshot(direct))).toEqual(direct)
        expectTreeInvariants(direct)
      }),
      { numRuns: 300 },
    )
  })
})

/** Checks that parents and children agree, and that each ephemeral has a session and no children. */
function expectTreeInvariants(tree: ZnodeTree): void {
  for (const [nodePath, node] of tree.nodes) {
    for (const child of node.children) {
      expect(tree.nodes.has(nodePath === '/' ? `/${child}` : `${nodePath}/${child}`)).toBe(true)
    }
    if (node.ephemeralOwner !== 0n) {
      expect(tree.sessions.get(node.ephemeralOwner)?.ephemerals.has(nodePath)).toBe(true)
      expect(node.children.size).toBe(0)
    }
  }
  // Every znode except the root is the child of one other.
  const children = [...tree.nodes.values()].reduce((sum, node) => sum + node.children.size, 0)
  expect(children).toBe(tree.nodes.size - 1)
}

describe('commands as bytes', () => {
  // A connection's number may need more than 32 bits, and a session id is signed.
  const owner = { member: 3, connection: 1_700_000_000_000_001 }
  const command: ZnodeCommand = {
    timeWallMs: 0,
    session: -5n,
    owner,
    order: 7,
    identities: null,
    op: setData('/a'),
  }

  test('the leader can write its time into an encoded command', () => {
    const bytes = encodeZnodeCommand(command)
    stampCommandWithWallTime(bytes, 1_700_000_000_123)
    expect(decodeZnodeCommand(bytes)).toEqual({ ...command, timeWallMs: 1_700_000_000_123 })
  })

  test('a command that is cut short or has trailing bytes is refused', () => {
    const bytes = encodeZnodeCommand(command)
    expect(() => decodeZnodeCommand(bytes.subarray(0, -1))).toThrow(JuteError)
    expect(() => decodeZnodeCommand(new Uint8Array([...bytes, 0]))).toThrow(JuteError)
  })

  test('an unknown format or operation is refused', () => {
    const bytes = encodeZnodeCommand(command)
    const changed = bytes.slice()
    // Byte 3 is the low byte of the format number, and byte 43 that of the operation's code.
    changed[3] = 3
    expect(() => decodeZnodeCommand(changed)).toThrow('unknown command format: 3')
    const unknown = bytes.slice()
    unknown[43] = 99
    expect(() => decodeZnodeCommand(unknown)).toThrow('unknown command: 99')
  })
})

describe('snapshots are checked', () => {
  const { driver, write } = openTree()
  write(create('/a'))
  write(create('/a/e', CREATE_FLAGS.ephemeral))
  const bytes = encodeTreeSnapshot(driver.tree)

  test('a snapshot that is cut short or has trailing bytes is refused', () => {
    for (let length = 0; length < bytes.length; length += 1) {
      expect(() => decodeTreeSnapshot(bytes.subarray(0, length))).toThrow(JuteError)
    }
    expect(() => decodeTreeSnapshot(new Uint8Array([...bytes, 0]))).toThrow(JuteError)
  })

  test('foreign bytes and other formats are refused', () => {
    expect(() => decodeTreeSnapshot(new Uint8Array(100))).toThrow('not a snapshot')
    const changed = bytes.slice()
    // Byte 7 is the low byte of the format number.
    changed[7] = 9
    expect(() => decodeTreeSnapshot(changed)).toThrow('unknown snapshot format: 9')
  })

  test('an ephemeral without its session is refused', () => {
    const withoutSession = decodeTreeSnapshot(bytes)
    withoutSession.sessions.clear()
    expect(() => decodeTreeSnapshot(encodeTreeSnapshot(withoutSession))).toThrow(
      'ephemeral without its session',
    )
  })

  test('a znode without its parent is refused', () => {
    const withoutParent = decodeTreeSnapshot(bytes)
    withoutParent.nodes.delete('/a')
    expect(() => decodeTreeSnapshot(encodeTreeSnapshot(withoutParent))).toThrow('node before its parent')
  })

  test('a snapshot without a built-in znode is refused', () => {
    const withoutBuiltIn = decodeTreeSnapshot(bytes)
    withoutBuiltIn.nodes.delete('/zookeeper/quota')
    expect(() => decodeTreeSnapshot(encodeTreeSnapshot(withoutBuiltIn))).toThrow(
      'snapshot without /zookeeper/quota',
    )
  })

  test('a flipped byte causes no other error than JuteError', () => {
    // A flip inside a value, such as a time, gives another valid snapshot. `isRefused` throws any
    // error that is not a JuteError.
    let refusalCount = 0
    for (let at = 0; at < bytes.length; at += 1) {
      const changed = bytes.slice()
      changed[at] = (changed[at] ?? 0) ^ 0xff
      if (isRefused(() => decodeTreeSnapshot(changed), JuteError)) refusalCount += 1
    }
    expect(refusalCount).toBeGreaterThan(0)
  })
})
