/**
 * Short, deterministic runs in which a disk of a Raft member stalls. slow-disk.test.ts runs them, and some
 * mutants of sim/broken/raft-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import { NO_DISK_WRITE } from '../../../coordinator/raft/ids.ts'
import { DEFAULT_RAFT_LIMITS } from '../../../coordinator/raft/limits.ts'
import { type Effects, elect, Member } from './member.ts'

const TIMEOUT_TICKS = DEFAULT_RAFT_LIMITS.electionTicksMax

/**
 * Elects a leader of three, and has it propose entry 2. Only `running` members exist. The disk of `stalled`
 * finishes no write from then on. Returns the leader, and a function that lets time pass.
 */
function begin(running: readonly string[], stalled: string) {
  const members = running.map((self) => new Member({ self }))
  const [leader] = members
  assert.ok(leader !== undefined)
  const deliver = (from: Member, effects: Effects) => {
    for (const { to, message, after } of effects.of('send')) {
      const receiver = members.find(({ id }) => id === to)
      const isHeld = from.id === stalled && after !== NO_DISK_WRITE && !from.raft.writes.isDurable(after)
      if (receiver === undefined || isHeld) continue
      deliver(receiver, receiver.receive(from.id, message))
    }
    if (from.id !== stalled && from.raft.writes.lastPending !== null) deliver(from, from.durable())
  }
  const elected = elect(leader)
  deliver(leader, leader.propose('x'))
  deliver(leader, elected)
  const pass = (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) for (const member of members) deliver(member, member.tick())
  }
  return { leader, members, pass }
}

export const SLOW_DISK_STORIES = {
  async 'a leader stays while the disk of its only follower stalls, and commits nothing'() {
    const { leader, pass } = begin(['a', 'b'], 'b')
    pass(4 * TIMEOUT_TICKS)
    assert.equal(leader.raft.role.type, 'leader')
    assert.equal(leader.raft.commit, 0)
  },

  async 'a hung follower keeps no leader in office'() {
    const { leader, pass } = begin(['a', 'b'], 'b')
    pass(7 * TIMEOUT_TICKS)
    assert.notEqual(leader.raft.role.type, 'leader')
  },

  async 'a hung leader makes way for the members that commit without it'() {
    const { leader, members, pass } = begin(['a', 'b', 'c'], 'a')
    pass(4 * TIMEOUT_TICKS)
    assert.equal(leader.raft.role.type, 'leader')
    assert.equal(leader.raft.commit, 2)
    pass(4 * TIMEOUT_TICKS)
    assert.notEqual(leader.raft.role.type, 'leader')
    assert.ok(members.some(({ raft }) => raft.role.type === 'leader'))
  },

  async 'a hung leader stays if the others are no majority, because it still answers reads'() {
    const { leader, pass } = begin(['a', 'b'], 'a')
    pass(8 * TIMEOUT_TICKS)
    assert.equal(leader.raft.role.type, 'leader')
  },
}
