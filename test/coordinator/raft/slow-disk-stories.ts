/**
 * Short, deterministic runs in which a disk of a Raft member stalls. slow-disk.test.ts runs them, and some
 * mutants of workbench/sim/broken/raft-rules.ts must fail them. A disk that stalls for five election
 * timeouts counts as hung.
 */
import assert from 'node:assert/strict'
import { NO_DISK_WRITE } from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { isIgnoringLeader } from '../../../coordinator/raft/slow-disk.ts'
import { type Effects, elect, Member } from './member.ts'

const TIMEOUT_TICKS = DEFAULT_RAFT_LIMITS.electionTicksMax

/**
 * Elects a leader of three, and has it propose entry 2. Only `running` members exist. The disk of `stalled`
 * finishes no write from then on. Returns the members, functions that let time pass and propose another
 * entry, and the set of links that are cut, such as "ac".
 */
function begin({ running, stalled }: { running: readonly string[]; stalled?: string }) {
  const members = running.map((self) => new Member({ self }))
  const [leader] = members
  assert.ok(leader !== undefined)
  const cutLinks = new Set<string>()
  const deliver = (from: Member, effects: Effects) => {
    for (const { to, message, after } of effects.of('send')) {
      const receiver = members.find(({ id }) => id === to)
      const isHeld = from.id === stalled && after !== NO_DISK_WRITE && !from.raft.writes.isDurable(after)
      if (receiver === undefined || isHeld || cutLinks.has([from.id, to].sort().join(''))) continue
      deliver(receiver, receiver.receive(from.id, message))
    }
    if (from.id !== stalled && from.raft.writes.lastPending !== null) deliver(from, from.durable())
  }
  const elected = elect(leader)
  deliver(leader, leader.propose('x'))
  deliver(leader, elected)
  const runTicks = (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) for (const member of members) deliver(member, member.tick())
  }
  return { leader, members, runTicks, cutLinks, propose: () => deliver(leader, leader.propose('y')) }
}

export const SLOW_DISK_STORIES = {
  async 'a leader stays while the disk of its only follower stalls, and commits nothing'() {
    const { leader, runTicks } = begin({ running: ['a', 'b'], stalled: 'b' })
    runTicks(4 * TIMEOUT_TICKS)
    assert.equal(leader.raft.role.type, 'leader')
    assert.equal(leader.raft.commit, 0)
  },

  async 'a leader steps down once the disk of its only follower hangs'() {
    const { leader, runTicks } = begin({ running: ['a', 'b'], stalled: 'b' })
    runTicks(7 * TIMEOUT_TICKS)
    assert.notEqual(leader.raft.role.type, 'leader')
  },

  async 'a hung leader makes way for the members that commit without it'() {
    const { leader, members, runTicks } = begin({ running: ['a', 'b', 'c'], stalled: 'a' })
    runTicks(4 * TIMEOUT_TICKS)
    assert.equal(leader.raft.role.type, 'leader')
    assert.equal(leader.raft.commit, 2)
    runTicks(4 * TIMEOUT_TICKS)
    assert.notEqual(leader.raft.role.type, 'leader')
    assert.ok(members.some(({ raft }) => raft.role.type === 'leader'))
  },

  async 'a hung leader stays if the others are not a majority, because it still answers reads'() {
    const { leader, runTicks } = begin({ running: ['a', 'b'], stalled: 'a' })
    runTicks(8 * TIMEOUT_TICKS)
    assert.equal(leader.raft.role.type, 'leader')
  },

  async 'a follower leaves a stalled leader, and is elected by a member that is cut off from that leader'() {
    const { members, runTicks, cutLinks, propose } = begin({ running: ['a', 'b', 'c'], stalled: 'a' })
    const [, follower] = members
    assert.ok(follower !== undefined)
    cutLinks.add('ac')
    propose()
    runTicks(TIMEOUT_TICKS)
    assert.equal(follower.raft.leader, 'a')
    runTicks(3 * TIMEOUT_TICKS)
    assert.equal(follower.raft.role.type, 'leader')
    // The log has the no-op of each leader, and the two proposals.
    assert.equal(follower.raft.commit, 4)
  },

  async 'a follower stays with a leader that commits, although a member is cut off from it'() {
    const { leader, runTicks, cutLinks, propose } = begin({ running: ['a', 'b', 'c'] })
    cutLinks.add('ac')
    for (let tick = 0; tick < 8 * TIMEOUT_TICKS; tick++) {
      propose()
      runTicks(1)
    }
    assert.equal(leader.raft.role.type, 'leader')
    assert.equal(leader.raft.term, 1)
  },

  async 'a follower returns to a stalled leader if nobody else can be elected'() {
    const { members, runTicks, cutLinks, propose } = begin({ running: ['a', 'b', 'c'], stalled: 'a' })
    const [, follower] = members
    assert.ok(follower !== undefined)
    cutLinks.add('ac')
    propose()
    // The follower begins to ignore the leader a few ticks after one election timeout without a commit.
    runTicks(TIMEOUT_TICKS + 3)
    assert.ok(isIgnoringLeader(follower.raft))
    cutLinks.add('bc')
    runTicks(3 * TIMEOUT_TICKS)
    assert.ok(!isIgnoringLeader(follower.raft))
  },
}
