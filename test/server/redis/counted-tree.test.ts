/** Compares the tree of a sorted set with a sorted array. The nodes are tiny, so that the tree is deep. */
import { expect, test } from 'vitest'
import type { ScoredMember } from '../../../protocol/sorted-set-layout.ts'
import {
  CountedTree,
  type TreeNodeSizeLimits,
  type TreeNodeStore,
} from '../../../server/redis/collections/sorted/counted-tree.ts'
import { compareByScore } from '../../../server/redis/collections/sorted/sorted-set.ts'
import { TreeNode } from '../../../server/redis/collections/sorted/tree-node.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

/** Set the variable ROUNDS for a longer test. */
const ROUNDS = Number(process.env['ROUNDS'] ?? 15)
const STEPS_PER_ROUND = 60

const isLess = (a: ScoredMember, b: ScoredMember) =>
  a.score < b.score || (a.score === b.score && a.name < b.name)

/** A tree that is stored and read again between its changes, as between two commands. */
class PersistedTree {
  readonly nodes = new Map<number, Uint8Array>()
  readonly #limits: TreeNodeSizeLimits
  tree: CountedTree

  constructor(limits: TreeNodeSizeLimits) {
    this.#limits = limits
    this.tree = this.#open(TreeNode.empty(0).toBytes(), 0)
  }

  /** Opens the tree from the bytes of its top node, and the greatest id that a node has had. */
  #open(top: Uint8Array, lastId: number): CountedTree {
    const store: TreeNodeStore = {
      read: (id) => this.nodes.get(id) ?? expect.unreachable(`node ${id} is missing`),
      write: (id, bytes) => (bytes === null ? this.nodes.delete(id) : this.nodes.set(id, bytes)),
    }
    return new CountedTree(store, this.#limits, new TreeNode(top), lastId)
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
  checkAndListMembers(): ScoredMember[] {
    const members: ScoredMember[] = []
    const { top } = this.tree
    let reached = 0
    const check = (holds: boolean, failure: string) => holds || expect.unreachable(failure)
    const walk = (node: TreeNode): void => {
      const [countMin, bytesMax] =
        node.height === 0 ? [1, this.#limits.leafBytesMax] : [2, this.#limits.innerBytesMax]
      // A leaf that is the whole tree has other limits, and may be empty.
      if (node !== top || node.height > 0) {
        check(node.count >= countMin, 'too few entries')
        // A node may exceed its limit if it has too few entries to be split.
        check(node.byteLength <= bytesMax || node.count < 2 * countMin, 'too large')
      }
      if (node.height === 0) {
        members.push(...node.slice())
        return
      }
      for (const [i, separator] of node.slice().entries()) {
        const child = new TreeNode(this.nodes.get(node.child(i)) ?? expect.unreachable('a node is missing'))
        const before = members.length
        reached++
        walk(child)
        check(child.height === node.height - 1, 'the height is wrong')
        check(members.length - before === node.size(i), 'the count is wrong')
        // A separator lies above the members before its child, and not above the child's first member.
        const [last = separator, first = separator] = [members[before - 1], members[before]]
        check(i === 0 || (isLess(last, separator) && !isLess(first, separator)), 'the separator is wrong')
      }
    }
    walk(top)
    check(reached === this.nodes.size, 'a node has leaked')
    return members
  }
}

function randomLimits(rng: Rng): TreeNodeSizeLimits {
  // A limit of 1 byte splits every node that can be split.
  const onlyLeaf = { bytesMax: 200, membersMax: rng.between(1, 8) }
  return { leafBytesMax: rng.pick([1, 40, 120]), innerBytesMax: rng.pick([1, 120, 250]), onlyLeaf }
}

function createMemberGenerator(rng: Rng): () => ScoredMember {
  // The scores of a round are all equal, or a few that include the infinities, or many different ones.
  const scores = rng.pick([[0], [-Infinity, -1.5, 0, 1, Infinity], Array.from({ length: 500 }, (_, i) => i)])
  const prefixes = rng.pick([[''], ['', '\xff', 'a\0', 'x'.repeat(300)]])
  return () => ({
    // Without its last digit, the number is one of 100 suffixes. One suffix is empty, so empty names occur.
    name: rng.pick(prefixes) + String(rng.below(1000)).slice(0, -1),
    score: rng.pick(scores),
  })
}

/** Makes the same random changes to a tree and to its model, a sorted array. */
class RandomRound {
  readonly #label: string
  readonly #rng: Rng
  readonly #persisted: PersistedTree
  readonly #randomMember: () => ScoredMember
  readonly #model: ScoredMember[] = []

  constructor(seed: number) {
    this.#label = `seed ${seed}`
    this.#rng = new Rng(seed)
    this.#persisted = new PersistedTree(randomLimits(this.#rng))
    this.#randomMember = createMemberGenerator(this.#rng)
  }

  fill(): void {
    const members = Array.from({ length: this.#rng.below(200) }, this.#randomMember)
    for (const member of members) if (!this.#isInModel(member)) this.#model.push(member)
    this.#persisted.tree.fill(this.#model.sort(compareByScore))
  }

  changeAndCommit(): void {
    const changeCount = this.#rng.scale(1, 100)
    for (let i = 0; i < changeCount; i++) this.#insertOrRemove()
    if (this.#rng.chance(0.3)) this.#removeRange()
    this.#persisted.commit()
  }

  expectSameMembers(): void {
    expect(JSON.stringify(this.#persisted.checkAndListMembers()), this.#label).toBe(
      JSON.stringify(this.#model),
    )
  }

  expectSameLookups(): void {
    const { tree } = this.#persisted
    const probe = this.#randomMember()
    expect(tree.has(probe)).toBe(this.#isInModel(probe))
    expect(tree.countBelow(probe.score, probe.name)).toBe(this.#rankOf(probe))
    // The name null stands after every name with that score.
    expect(tree.countBelow(probe.score, null)).toBe(this.#rankOf({ name: '\uffff', score: probe.score }))

    const rank = this.#rng.below(this.#model.length + 1)
    if (rank === this.#model.length) return // no member has this rank
    const { leaf, index } = tree.seek(rank)
    expect(leaf.scored(index)).toEqual(this.#model[rank])
  }

  #insertOrRemove(): void {
    const picksExisting = this.#rng.chance(0.3) && this.#model.length > 0
    const member = picksExisting ? this.#rng.pick(this.#model) : this.#randomMember()
    if (this.#isInModel(member)) {
      this.#persisted.tree.remove(member)
      this.#model.splice(this.#rankOf(member), 1)
    } else {
      this.#persisted.tree.insert(member)
      this.#model.splice(this.#rankOf(member), 0, member)
    }
  }

  #removeRange(): void {
    const size = this.#model.length
    const from = this.#rng.pick([0, 1, this.#rng.below(size + 1)])
    const to = Math.min(size, this.#rng.pick([Infinity, size - 1, from + this.#rng.scale(1, 200)]))
    const { members, subtrees } = this.#persisted.tree.removeRanks(from, to)
    const removed = [...members, ...subtrees.flatMap((id) => this.#persisted.dismantle(id))]
    const expected = this.#model.splice(from, to - from)
    expect(removed.sort(compareByScore), this.#label).toEqual(expected)
  }

  #rankOf(member: ScoredMember): number {
    return this.#model.filter((each) => isLess(each, member)).length
  }

  #isInModel({ name, score }: ScoredMember): boolean {
    return this.#model.some((each) => each.name === name && each.score === score)
  }
}

test(`the tree agrees with a sorted array in ${ROUNDS} random rounds`, {
  timeout: 300_000 + 500 * ROUNDS,
}, () => {
  for (let seed = 1; seed <= ROUNDS; seed++) {
    const round = new RandomRound(seed)
    round.fill()
    for (let step = 0; step < STEPS_PER_ROUND; step++) {
      round.changeAndCommit()
      round.expectSameMembers()
      round.expectSameLookups()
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

  // Keep every 50th member. Without merging, each of these 100 members would keep a leaf of its own.
  for (const member of members) if (member.score % 50 !== 0) persisted.tree.remove(member)
  persisted.commit()
  expect(persisted.checkAndListMembers()).toHaveLength(100)
  expect(persisted.nodes.size).toBeLessThan(30)

  for (const member of members) if (member.score % 50 === 0 && member.score > 0) persisted.tree.remove(member)
  persisted.commit()
  expect(persisted.checkAndListMembers()).toEqual([members[0]])
  expect(persisted.nodes.size).toBe(0) // only the top node is left, which is stored separately
})
