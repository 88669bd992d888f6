import { expect, test } from 'vitest'
import { leaderAmong } from './lease-stories.ts'
import { NAMES, QuorumWorld } from './quorum-world.ts'

test.each(['sync', 'interval', 'memory'] as const)(
  'durability %s: after a power cut, the leader and a voter still know their term and vote (Raft §5.2)',
  async (durability) => {
    const world = new QuorumWorld({ durability })
    const findLeader = () => leaderAmong([...world.nodes.values()])
    // The power fails as soon as a member has won the election.
    await world.until(() => findLeader() !== undefined, /* seconds */ 10)
    const leader = findLeader() ?? expect.fail('nobody was elected within 10 s')
    const term = leader.host.raft?.term
    expect(term).toBeGreaterThan(0)
    for (const server of world.servers) {
      server.disk.keeps = 'none' // every write that was not synced is lost
      server.crash()
    }

    const restarted = NAMES.map((name) => world.restart(name))
    const voters = restarted
      .filter(({ host: { raft } }) => raft?.term === term && String(raft?.votedFor) === leader.name)
      .map(({ name }) => name)
    expect(voters).toContain(leader.name)
    expect(voters.length, 'a majority of the three').toBeGreaterThanOrEqual(2)
  },
)
