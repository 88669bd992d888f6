import { expect, test } from 'vitest'
import { QuorumWorld } from './quorum-world.ts'

test.each(['sync', 'interval', 'memory'] as const)(
  'durability %s: after a power cut, the leader and a voter still know their term and vote (Raft §5.2)',
  async (durability) => {
    const world = new QuorumWorld({ durability })
    const leader = () => [...world.nodes.values()].find(({ host }) => host.raft?.role.type === 'leader')
    await world.until(() => leader() !== undefined, 10)
    const elected = { term: leader()?.host.raft?.term, votedFor: leader()?.name }
    expect(elected.term).toBeGreaterThan(0)
    for (const server of world.servers) {
      server.disk.keeps = 'none'
      server.crash()
    }
    const restored = [...world.nodes.keys()].map((name) => world.restart(name).host.raft)
    const voters = restored.filter(
      (raft) => raft?.term === elected.term && raft?.votedFor === elected.votedFor,
    )
    expect(voters.length).toBeGreaterThanOrEqual(2)
  },
)
