/**
 * All servers of a chain die, and the first to return has lost its files: it has only an old copy of them.
 * The invariant SecondCopyFirst says that the chain then commits nothing until a second member serves.
 */
import { cpSync, rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { catenary } from '../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'

const KEYS = Array.from({ length: 20 }, (_, i) => `key-${i}`)

test(
  'SecondCopyFirst: a server that returns first with old files erases no write, unless an operator resets',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ coordinators: 1, sessionTimeoutMs: 3000 }, async ({ cluster, connect }) => {
      const coordinatorFlags = ['--coordinator', cluster.coordinatorAddresses.join(',')]
      const untilHealthSays = (pattern: RegExp) =>
        until(`health says ${pattern}`, async () => {
          const servers = ['--servers', cluster.clientServers.join(',')]
          const { stdout, stderr } = await catenary(['health', ...servers, ...coordinatorFlags])
          return pattern.test(stdout + stderr)
        })

      // Take a copy of n2's directory that lacks `KEYS`.
      const client = await connect({ timeoutMs: 60_000 })
      await client.put('old', 'is in the copy')
      const directory = cluster.dataDirectory('n2')
      cpSync(directory, `${directory}.copy`, { recursive: true })
      for (const key of KEYS) await client.put(key, 'acknowledged')

      const stopAllAndStartOldCopy = async () => {
        await Promise.all(cluster.servers.map((server) => server.kill()))
        rmSync(directory, { recursive: true })
        cpSync(`${directory}.copy`, directory, { recursive: true })
        cluster.process('n2').start()
      }

      // The chain waits for the other servers, and so keeps every write.
      await stopAllAndStartOldCopy()
      await untilHealthSays(/c0 is down: it waits for n1 or n3 .*; n2 goes on alone only by/)
      cluster.process('n3').start()
      await untilHealthSays(
        /c0 is down: it waits for n1, because n2 lacks writes of c0 that n3 has committed/,
      )
      cluster.process('n1').start()
      await cluster.untilWhole()
      for (const key of KEYS) expect((await client.get(key))?.text()).toBe('acknowledged')

      // This time the operator resets the chain to the old copy.
      await stopAllAndStartOldCopy()
      await untilHealthSays(/c0 is down: it waits for n\d or n\d .*; n2 goes on alone/)
      expect(
        (await catenary(['chain', 'reset', 'c0', '--to', 'n2', '--yes', ...coordinatorFlags])).status,
      ).toBe(0)
      for (const name of ['n1', 'n3']) cluster.process(name).start()
      await cluster.untilWhole()
      // The chain has lost `KEYS`. The other two servers have set them aside, and health says so.
      const clientAfterReset = await connect()
      expect(await clientAfterReset.getMany(KEYS)).toEqual(KEYS.map(() => null))
      for (const name of ['n1', 'n3']) await untilHealthSays(new RegExp(`${name} keeps writes that c0 lacks`))
    }),
)
