import { describe, expect, test } from 'vitest'
import { OPEN_ACL } from '../../../coordinator/znodes/acl.ts'
import { applyCommandToTree } from '../../../coordinator/znodes/apply.ts'
import type { ZnodeCommand, ZnodeCommandOp } from '../../../coordinator/znodes/command.ts'
import { IncrementalSnapshot } from '../../../coordinator/znodes/incremental-snapshot.ts'
import { encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import { newTreeWithBuiltInZnodes } from '../../../coordinator/znodes/tree.ts'
import { concatBytes } from '../../../protocol/concat-bytes.ts'
import { CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { create, utf8 } from './tree-driver.ts'

const SLICE_ZNODES_MAX = 1_000

/**
 * Applies random writes of one session to a tree. Now and then the session is closed and a new one is opened.
 */
class Writer {
  readonly tree = newTreeWithBuiltInZnodes()
  readonly #rng
  #session = 0n
  #order = 0
  #connection = 0
  /** The snapshot in progress. It must see each command before the command is applied. */
  snapshot: IncrementalSnapshot | null = null

  constructor(seed: number) {
    this.#rng = new Rng(seed)
    this.#openSession()
  }

  #apply(command: ZnodeCommand): bigint {
    this.snapshot?.saveBeforeApplying(command)
    return applyCommandToTree(this.tree, this.tree.zxid + 1, command).opened
  }

  #applyOp(op: ZnodeCommandOp, session = this.#session, order = 0): bigint {
    const owner = { member: 1, connection: this.#connection }
    return this.#apply({ timeWallMs: 7, session, owner, order, identities: null, op })
  }

  #openSession(): void {
    this.#connection += 1
    this.#order = 0
    this.#session = this.#applyOp({ type: 'create-session', timeoutMs: 1000 }, 0n)
  }

  /** Creates znodes that the random writes never change. */
  createFillers(count: number): void {
    for (let n = 0; n < count; n += 1) {
      this.#order += 1
      this.#applyOp(create(`/filler-${n}`), this.#session, this.#order)
    }
  }

  write(): void {
    const rng = this.#rng
    if (rng.chance(0.02)) {
      this.#applyOp({ type: 'expire-session' })
      this.#openSession()
      return
    }
    this.#order += 1
    const op = rng.chance(0.2)
      ? ({ type: 'multi', ops: [this.#randomOp(), this.#randomOp()] } as const)
      : this.#randomOp()
    this.#applyOp(op, this.#session, this.#order)
  }

  #randomOp() {
    const rng = this.#rng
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
      for (let n = 0; n < 50; n += 1) writer.write()
      // The fillers push the znodes of the later writes into a second slice.
      writer.createFillers(SLICE_ZNODES_MAX)
      for (let n = 0; n < 100; n += 1) writer.write()
      const whole = encodeTreeSnapshot(writer.tree)

      writer.snapshot = new IncrementalSnapshot(writer.tree)
      for (let n = 0; n < 100; n += 1) writer.write()
      const slices: Uint8Array[] = []
      for (let slice = writer.snapshot.next(); slice !== null; slice = writer.snapshot.next()) {
        slices.push(slice)
        for (let n = 0; n < 100; n += 1) writer.write()
      }
      expect(slices).toHaveLength(2)
      expect(encodeTreeSnapshot(writer.tree), 'the writes have changed the tree').not.toEqual(whole)
      expect(concatBytes(slices), `seed ${seed}`).toEqual(whole)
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
