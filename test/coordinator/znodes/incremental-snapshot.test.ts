import { describe, expect, test } from 'vitest'
import { OPEN_ACL } from '../../../coordinator/znodes/acl.ts'
import { applyCommandToTree } from '../../../coordinator/znodes/apply.ts'
import { NO_SESSION, type ZnodeCommand, type ZnodeCommandOp } from '../../../coordinator/znodes/command.ts'
import { IncrementalSnapshot } from '../../../coordinator/znodes/incremental-snapshot.ts'
import { encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import { newTreeWithBuiltInZnodes } from '../../../coordinator/znodes/tree.ts'
import { concatBytes } from '../../../protocol/concat-bytes.ts'
import { CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { create, utf8 } from './tree-driver.ts'

/** Repeats a constant of `IncrementalSnapshot`: a slice ends after this many znodes. */
const SLICE_ZNODES_MAX = 1_000

/** Applies random writes of one session to a tree. Now and then the session expires, and a new one opens. */
class Writer {
  readonly tree = newTreeWithBuiltInZnodes()
  readonly #rng
  #session: bigint = NO_SESSION
  /** The number of the connection's latest write. */
  #order = 0
  #connection = 0
  /** The snapshot in progress. It must see each command before the command is applied. */
  snapshot: IncrementalSnapshot | null = null

  constructor(seed: number) {
    this.#rng = new Rng(seed)
    this.#openSession()
  }

  /** Returns the id of the session that the command has opened, or `NO_SESSION`. */
  #apply(fields: Pick<ZnodeCommand, 'session' | 'order' | 'op'>): bigint {
    const owner = { member: 1, connection: this.#connection }
    const command = { ...fields, timeWallMs: 7, owner, identities: null }
    this.snapshot?.saveBeforeApplying(command)
    return applyCommandToTree(this.tree, this.tree.zxid + 1, command).opened
  }

  #write(op: ZnodeCommandOp): void {
    this.#order += 1
    this.#apply({ session: this.#session, order: this.#order, op })
  }

  #openSession(): void {
    this.#connection += 1
    this.#order = 0
    const op = { type: 'create-session', timeoutMs: 1000 } as const
    this.#session = this.#apply({ session: NO_SESSION, order: 0, op })
  }

  /** Creates znodes that the random writes never change. */
  createFillers(count: number): void {
    for (let n = 0; n < count; n += 1) this.#write(create(`/filler-${n}`))
  }

  writeAtRandom(count: number): void {
    for (let n = 0; n < count; n += 1) {
      if (this.#rng.chance(0.02)) {
        this.#apply({ session: this.#session, order: 0, op: { type: 'expire-session' } })
        this.#openSession()
      } else if (this.#rng.chance(0.2)) {
        this.#write({ type: 'multi', ops: [this.#randomOp(), this.#randomOp()] })
      } else {
        this.#write(this.#randomOp())
      }
    }
  }

  #randomOp() {
    const rng = this.#rng
    // Some operations set quotas. A write under a quota also changes a second znode, which holds its stats.
    const isQuota = rng.chance(0.1)
    const names = isQuota ? ['a', 'b', 'c', 'zookeeper_limits', 'zookeeper_stats'] : ['a', 'b', 'c']
    const depth = 1 + rng.below(3)
    const segments = Array.from({ length: depth }, () => names[rng.below(names.length)])
    const root = isQuota ? '/zookeeper/quota/' : '/'
    const path = root + segments.join('/')
    const data = utf8(isQuota ? 'count=9,bytes=999' : `${rng.below(1000)}`)

    // Of ten operations, five create a znode, three change one, and two delete one.
    const draw = rng.below(10)
    if (draw < 5) {
      // The znode is persistent or ephemeral, and may be sequential.
      const flags = rng.below(CREATE_FLAGS.ephemeralSequential + 1)
      return { type: 'create2', path, data, acl: OPEN_ACL, flags } as const
    }
    if (draw < 8) return { type: 'setData', path, data, version: -1 } as const
    return { type: 'delete', path, version: -1 } as const
  }
}

describe('a snapshot taken in slices', () => {
  test('holds exactly the state at its start, whatever is written between the slices', () => {
    for (let seed = 1; seed <= 60; seed += 1) {
      const writer = new Writer(seed)
      writer.writeAtRandom(50)
      // The fillers push the znodes of the later writes into a second slice.
      writer.createFillers(SLICE_ZNODES_MAX)
      writer.writeAtRandom(100)
      const atStart = encodeTreeSnapshot(writer.tree)

      writer.snapshot = new IncrementalSnapshot(writer.tree)
      writer.writeAtRandom(100)
      const slices: Uint8Array[] = []
      for (let slice = writer.snapshot.next(); slice !== null; slice = writer.snapshot.next()) {
        slices.push(slice)
        writer.writeAtRandom(100)
      }
      expect(slices).toHaveLength(2)
      expect(encodeTreeSnapshot(writer.tree), 'the writes have changed the tree').not.toEqual(atStart)
      expect(concatBytes(slices), `seed ${seed}`).toEqual(atStart)
    }
  })

  test('needs one slice for every 1,000 znodes', () => {
    const writer = new Writer(1)
    writer.createFillers(5 * SLICE_ZNODES_MAX)

    const snapshot = new IncrementalSnapshot(writer.tree)
    let slices = 0
    while (snapshot.next() !== null) slices += 1
    // The tree has the 5,000 new znodes and four built-in ones.
    expect(slices).toBe(6)
  })
})
