/** Compares the tree of a sorted set with a sorted array. The nodes are tiny, so that the tree is deep. */
import { expect, test } from 'vitest'
import type { ScoredMember } from '../../../protocol/sorted-set-layout.ts'
import {
  CountedBTree,
  type TreeNodeSizeLimits,
  type TreeNodeStore,
} from '../../../server/redis/collections/sorted/counted-tree.ts'
import { compareByScore } from '../../../server/redis/collections/sorted/sorted-set.ts'
import { TreeNode } from '../../../server/redis/collections/sorted/tree-node.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

const ROUNDS = Number(process.env['ROUNDS'] ?? 15)

const isLess = (a: ScoredMember, b: ScoredMember) =>
  a.score < b.score || (a.score === b.score && a.name < b.name)

/** A tree that is stored and read again between its changes, as between two commands. */
class PersistedTree {
  readonly nodes = new Map<number, Uint8Array>()
  readonly #limits: TreeNodeSizeLimits
  tree: CountedBTree

  constructor(limits: TreeNodeSizeLimits) {
    this.#limits = limits
    this.tree = this.#open(TreeNode.empty(0).toBytes(), 0)
  }

  #open(top: Uint8Array, lastId: number): CountedBTree {
    const store: TreeNodeStore = {
      read: (id) => this.nodes.get(id) ?? expect.unreachable(`node ${id} is missing`),
      write: (id, bytes) => (bytes === null ? this.nodes.delete(id) : this.nodes.set(id, bytes)),
    }
    return new CountedBTree(store, this.#limits, new TreeNode(top), lastId)
  }

  commit(): void {
    this.tree.flush()
    this.tree = this.#open(new Uint8Array(this.tree.top.toBytes()), this.tree.lastId)
  }

  /** Deletes a removed subtree. @returns its members. */
  dismantle(id: number): ScoredMember[] {
    const node = this.tree.dismantle(id)
    return node.height === 0 ? node.slice() : node.slice().flatMap((_, i) => this.dismantle(node.child(i)))
  }

  /** Checks the shape of the committed tree, and that no node has leaked. @returns its members. */
  checked(): ScoredMember[] {
    const members: ScoredMember[] = []
    let reached = 0
    const check = (what: string, holds: boolean) => holds || expect.unreachable(what)
    const walk = (node: TreeNode, isTop: boolean): void => {
      const [countMin, bytesMax] =
        node.height === 0 ? [1, this.#limits.leafBytesMax] : [2, this.#limits.innerBytesMax]
      if (!isTop || node.height > 0) {
        check('too few entries', node.count >= countMin)
        check('too large', node.byteLength <= bytesMax || node.count < 2 * countMin)
      }
      if (node.height === 0) return void members.push(...node.slice())
      for (const [i, separator] of node.slice().entries()) {
        const child = new TreeNode(this.nodes.get(node.child(i)) ?? expect.unreachable('a node is missing'))
        const before = members.length
        reached++
        walk(child, false)
        check('the height is wrong', child.height === node.height - 1)
        check('the count is wrong', members.length - before === node.size(i))
        const [last = separator, first = separator] = [members[before - 1], members[before]]
        check('the separator is wrong', i === 0 || (isLess(last, separator) && !isLess(first, separator)))
      }
    }
    walk(this.tree.top, true)
    check('a node has leaked', reached === this.nodes.size)
    return members
  }
}

function randomLimits(rng: Rng): TreeNodeSizeLimits {
  const onlyLeaf = { bytesMax: 200, membersMax: rng.between(1, 8) }
  return { leafBytesMax: rng.pick([1, 40, 120]), innerBytesMax: rng.pick([1, 120, 250]), onlyLeaf }
}

test(`the tree is like a sorted array, in ${ROUNDS} random runs`, { timeout: 300_000 + 500 * ROUNDS }, () => {
  for (let seed = 1; seed <= ROUNDS; seed++) {
    const rng = new Rng(seed)
    const persisted = new PersistedTree(randomLimits(rng))
    // The scores of a run are all equal, a few with the extremes among them, or many different ones.
    const scores = rng.pick([
      [0],
      [-Infinity, -1.5, 0, 1, Infinity],
      Array.from({ length: 500 }, (_, i) => i),
    ])
    const prefixes = rng.pick([[''], ['', '\xff', 'a\0', 'x'.repeat(300)]])
    const randomMember = () => ({
      // Without its last digit, the number is one of 100 suffixes. One of them is empty, so empty names
      // occur.
      name: rng.pick(prefixes) + String(rng.below(1000)).slice(0, -1),
      score: rng.pick(scores),
    })
    const rankOf = (member: ScoredMember) => model.filter((each) => isLess(each, member)).length
    const isInModel = ({ name, score }: ScoredMember) =>
      model.some((each) => each.name === name && each.score === score)
    const model: ScoredMember[] = []
    for (let left = rng.below(200); left > 0; left--)
      for (const each of [randomMember()]) if (!isInModel(each)) model.push(each)
    persisted.tree.fill(model.sort(compareByScore))
    for (let step = 0; step < 60; step++) {
      const { tree } = persisted
      for (let left = rng.scale(1, 100); left > 0; left--) {
        const member = rng.chance(0.3) && model.length > 0 ? rng.pick(model) : randomMember()
        if (isInModel(member)) {
          tree.remove(member)
          model.splice(rankOf(member), 1)
        } else {
          tree.insert(member)
          model.splice(rankOf(member), 0, member)
        }
      }
      if (rng.chance(0.3)) {
        const from = rng.pick([0, 1, rng.below(model.length + 1)])
        const to = Math.min(model.length, rng.pick([Infinity, model.length - 1, from + rng.scale(1, 200)]))
        const { members, subtrees } = tree.removeRanks(from, to)
        const removed = [...members, ...subtrees.flatMap((id) => persisted.dismantle(id))].sort(
          compareByScore,
        )
        expect(removed, `seed ${seed}`).toEqual(model.splice(from, to - from))
      }
      persisted.commit()
      // `checked` asserts the invariants of the tree, and returns its members in order.
      expect(JSON.stringify(persisted.checked()), `seed ${seed}`).toBe(JSON.stringify(model))
      const probe = randomMember()
      const rank = rng.below(model.length + 1)
      expect(persisted.tree.has(probe)).toBe(isInModel(probe))
      expect(persisted.tree.countBelow(probe.score, probe.name)).toBe(rankOf(probe))
      // The name null stands after every name with that score.
      expect(persisted.tree.countBelow(probe.score, null)).toBe(
        rankOf({ name: '\uffff', score: probe.score }),
      )
      if (rank === model.length) continue
      const { leaf, index } = persisted.tree.seek(rank)
      expect(leaf.scored(index)).toEqual(model[rank])
    }
  }
})

test('the tree frees its nodes when members are removed', () => {
  const persisted = new PersistedTree({
    leafBytesMax: 200,
    innerBytesMax: 200,
    onlyLeaf: { bytesMax: 200, membersMax: 8 },
  })
  const members = Array.from({ length: 5000 }, (_, score) => ({ name: 'm', score }))
  persisted.tree.fill(members)
  persisted.commit()
  expect(persisted.tree.top.height).toBeGreaterThan(2)
  // Keep every 50th member. The nodes that become nearly empty must be merged.
  for (const member of members) if (member.score % 50 !== 0) persisted.tree.remove(member)
  persisted.commit()
  expect(persisted.checked()).toHaveLength(100)
  expect(persisted.nodes.size).toBeLessThan(30)
  for (const member of members) if (member.score % 50 === 0 && member.score > 0) persisted.tree.remove(member)
  persisted.commit()
  expect(persisted.checked()).toEqual([members[0]])
  expect(persisted.nodes.size).toBe(0) // only the top node is left, which is stored separately
})
