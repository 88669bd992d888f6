/** Starts a coordinator on port 0. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, onTestFinished, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { startCoordinatorProcess } from '../../coordinator/process/coordinator-process.ts'
import type { EnsembleMember } from '../../coordinator/process/options.ts'

const host = '127.0.0.1'
const FREE: EnsembleMember = { id: 'coordinator-1', host, peerPort: 0, clientPort: 0 }

function starter() {
  const dataPath = mkdtempSync(join(tmpdir(), 'catenary-free-ports-'))
  onTestFinished(() => rmSync(dataPath, { recursive: true, force: true }))
  return (members: EnsembleMember[], joins: string[] | null = null) =>
    startCoordinatorProcess({
      id: FREE.id,
      members,
      join: joins,
      dataPath,
      httpHost: host,
      httpPort: 0,
      clusterName: 'test',
      transport: 'tcp',
      manager: null,
      logger: pino({ level: 'silent' }),
    })
}

test('a coordinator that is alone takes free ports, and its configuration names them after each start', async () => {
  const start = starter()
  for (let starts = 0; starts < 2; starts++) {
    const { ports, stop } = await start([FREE])
    const session = coordinator({ servers: `${host}:${ports.client}` })
    await expect
      .poll(async () => new TextDecoder().decode((await session.getData('/zookeeper/config')).data))
      .toMatch(new RegExp(`=${host}:${ports.peer}:\\d+:participant;${host}:${ports.client}\\b`))
    await session.close()
    await stop()
  }
})

test('port 0 is refused where other coordinators must know the port', async () => {
  const start = starter()
  const other = { id: 'coordinator-2', host, peerPort: 2882, clientPort: 2182 }
  await expect(start([FREE, other])).rejects.toThrow('the peer port of coordinator-1 is 0')
  await expect(start([{ ...FREE, peerPort: 2881 }], [`${host}:2182`])).rejects.toThrow('the client port')
})
