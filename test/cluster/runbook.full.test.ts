/** Checks what docs/operating/LARGE-CLUSTERS.md says about a drain that has to wait. */
import { expect, test } from 'vitest'
import { membersOf, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { commandsBelow, Operator } from '../support/runbook.ts'

test(
  'a drain without a spare waits and says why, until a new server arrives',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ servers: 4, coordinators: 1, sessionTimeoutMs: 6000 }, async ({ cluster }) => {
      await cluster.untilWhole()
      const members = await membersOf(cluster)
      const outside = cluster.servers.find(({ name }) => !members.includes(name))
      if (outside === undefined) throw new Error('there is no spare')
      await outside.kill()
      const operator = new Operator(cluster)
      const [drain = '', add = ''] = commandsBelow('**Drain.**').map((command) =>
        command.replace('n3', members[0] ?? ''),
      )
      let done = false
      const drained = operator.type(drain).then(() => {
        done = true
      })
      await until('the manager says why it takes long', async () => {
        const status = await cluster.coordinatorStatus('coordinator-1')
        return JSON.stringify(status).includes('serves c0 until 3 others do')
      })
      expect(await membersOf(cluster)).toEqual(members)
      expect(done).toBe(false)
      outside.start()
      await drained
      expect(await membersOf(cluster)).not.toContain(members[0])
      expect(await cluster.isWhole()).toBe(true)
      await operator.type(add)
    }),
)
