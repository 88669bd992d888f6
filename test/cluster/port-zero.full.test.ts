/** Port 0 asks the system for a free port. Only a coordinator that is alone may use it. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, onTestFinished, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { startCoordinatorProcess } from '../../coordinator/process/coordinator-process.ts'
import type { EnsembleMember } from '../../coordinator/process/options.ts'

const host = '127.0.0.1'
const ON_PORT_ZERO: EnsembleMember = { id: 'coordinator-1', host, peerPort: 0, clientPort: 0 }

/** Returns a function that starts coordinator-1, each time on the same directory. */
function prepareCoordinator() {
  const dataPath = mkdtempSync(join(tmpdir(), 'catenary-free-ports-'))
  onTestFinished(() => rmSync(dataPath, { recursive: true, force: true }))
  return (options: { members: EnsembleMember[]; join?: string[] }) =>
    startCoordinatorProcess({
      id: ON_PORT_ZERO.id,
      members: options.members,
      join: options.join ?? null,
      dataPath,
      httpHost: host,
      httpPort: 0,
      clusterName: 'test',
      transport: 'tcp',
      manager: null,
      logger: pino({ level: 'silent' }),
    })
}

test('a lone coordinator takes free ports at each start, and its configuration names them', async () => {
  const start = prepareCoordinator()
  for (let starts = 0; starts < 2; starts++) {
    const { ports, stop } = await start({ members: [ON_PORT_ZERO] })
    const session = coordinator({ servers: `${host}:${ports.client}` })
    // ZooKeeper's format is server.NUMBER=HOST:PEER_PORT:ELECTION_PORT:ROLE;HOST:CLIENT_PORT.
    await expect
      .poll(async () => new TextDecoder().decode((await session.getData('/zookeeper/config')).data))
      .toMatch(new RegExp(`=${host}:${ports.peer}:\\d+:participant;${host}:${ports.client}\\b`))
    await session.close()
    await stop()
  }
})

// These starts are refused before any port is used, so the other port numbers are arbitrary.
test('peer port 0 is refused in an ensemble of several coordinators', async () => {
  const start = prepareCoordinator()
  const other = { id: 'coordinator-2', host, peerPort: 2882, clientPort: 2182 }
  await expect(start({ members: [ON_PORT_ZERO, other] })).rejects.toThrow(
    'the peer port of coordinator-1 is 0',
  )
})

test('client port 0 is refused for a coordinator that joins an ensemble', async () => {
  const start = prepareCoordinator()
  const members = [{ ...ON_PORT_ZERO, peerPort: 2881 }]
  await expect(start({ members, join: [`${host}:2182`] })).rejects.toThrow(
    'the client port of coordinator-1 is 0',
  )
})
