/** Tests on real processes for how long a server that the manager has demoted stays out of its chain. */
import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { catenary } from '../cli/run-catenary.ts'
import { membersOf, until } from '../support/cluster.ts'
import { withMemberFaults } from '../support/member-faults.ts'

/**
 * A probation begins at 1 s and doubles with each demotion. After this many freezes it lasts 128 s, which is
 * longer than any wait of the test.
 */
const FREEZES = 8
const LAST_PROBATION_MS = 1000 * 2 ** (FREEZES - 1)

const probationsOf = async (tree: CoordinatorClient, server: string) =>
  (await readClusterMetadata(tree)).probations.filter((record) => record.server === server)

test(
  'RedundancyFirst: two servers that freeze again and again are never kept out of a chain of one copy',
  { timeout: 600_000 },
  () =>
    withMemberFaults(
      // A frozen server is demoted after a second of silence, long before its session would expire.
      { coordinators: 1, silenceMs: 1_000, sessionTimeoutMs: 30_000 },
      async ({ cluster, connect, coordinator }, faults) => {
        const [client, tree] = [await connect(), coordinator()]
        const [head = '', ...others] = await membersOf(cluster)
        for (let round = 1; round <= FREEZES; round++) {
          for (const server of others) {
            faults.freeze(cluster.process(server))
            await until(`${server} is dropped`, async () => {
              const [chain] = (await readClusterMetadata(tree)).chains
              return chain?.config?.members.every((member) => member.server !== server) === true
            })
          }
          // The head is a lone member, so this write ends only when a second one is back.
          const written = client.put('round', `${round}`)
          faults.heal()
          await written
          await until('all three serve', async () => {
            const [chain] = (await readClusterMetadata(tree)).chains
            return chain?.config?.members.filter(({ serving }) => serving).length === 3
          })
        }
        for (const server of others) {
          const [probation] = await probationsOf(tree, server)
          expect(probation?.lengthMs, server).toBeGreaterThanOrEqual(LAST_PROBATION_MS)
        }

        // A probation has kept out a third member, but never a second one.
        const log = cluster.processes.map(({ output }) => output).join('')
        expect(log).toMatch(/is 1 short of 3 members; n\d is on probation/)
        expect(log).not.toMatch(/is 2 short of 3 members; [^"]*on probation/)

        // The two servers have caught up, so the last write survives the death of the head.
        await cluster.process(head).kill()
        expect(String(await client.get('round'))).toBe(`${FREEZES}`)
      },
    ),
)

test('two slow members leave for an idle spare, and `chain add` lifts a probation', () =>
  withMemberFaults({ coordinators: 1, servers: 4 }, async ({ cluster, connect, coordinator }, faults) => {
    const [client, tree] = [await connect(), coordinator()]
    const env = { CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(',') }
    const health = async () => (await catenary(['health'], { env })).stdout.replace(/\s+/g, ' ')
    const [, slow = '', slowest = ''] = await membersOf(cluster)
    // Each sync of their disks is delayed by this many ms.
    faults.slowSyncs(slow, 150)
    faults.slowSyncs(slowest, 400)
    // The head and the only spare are left as members.
    await until('both have left', async () => {
      await client.increment('writes')
      const members = await membersOf(cluster)
      return members.length === 2 && !members.includes(slow) && !members.includes(slowest)
    })

    // The probation cannot end by itself, because the disk is still slow.
    const remedy = `\`catenary chain add ${slowest}\` lifts this probation`
    await until('health names the remedy', async () => (await health()).includes(remedy))
    expect(await catenary(['chain', 'add', slowest, '--no-wait'], { env })).toMatchObject({
      status: 0,
      stdout: `the manager lifts the probation of ${slowest}\n`,
    })
    await until('the manager has carried out the order', async () => {
      const { orders } = await readClusterMetadata(tree)
      return orders.lifts === undefined
    })
    expect(await probationsOf(tree, slowest)).toEqual([])
    expect(await probationsOf(tree, slow)).toMatchObject([{ isOver: false }])
    await until('health says that only its slow disk keeps it out', async () =>
      (await health()).includes(`${slowest} is slow`),
    )

    faults.slowSyncs(slowest, 0)
    await until(`${slowest} returns`, async () => (await membersOf(cluster)).includes(slowest))
  }))
