/** Tests that a process refuses to start on a wrong port, address or directory, and says why in one line. */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { catenary } from '../cli/run-catenary.ts'
import { startTestCluster, type TestCluster } from '../support/cluster.ts'

const root = mkdtempSync(join(tmpdir(), 'catenary-start-'))
let directoryCount = 0
const freshDirectory = () => join(root, `fresh-${++directoryCount}`)
const UNUSED_MEMBER_LIST = 'coordinator-1=127.0.0.1:1:2'

afterAll(() => rmSync(root, { recursive: true, force: true }))

function copyWithOtherClusterId(directory: string): string {
  const copy = freshDirectory()
  cpSync(directory, copy, { recursive: true })
  const identity = JSON.parse(readFileSync(join(copy, 'identity.json'), 'utf8')) as object
  writeFileSync(
    join(copy, 'identity.json'),
    JSON.stringify({ ...identity, clusterId: 'another one', checksum: undefined }),
  )
  return copy
}

function directoryWithFile(name: string, content: string): string {
  const directory = freshDirectory()
  mkdirSync(directory)
  writeFileSync(join(directory, name), content)
  return directory
}

describe('ports and directories', () => {
  let testCluster: TestCluster
  let portHolder: Server
  let takenPort = 0

  beforeAll(async () => {
    testCluster = await startTestCluster({ coordinators: 1, servers: 2, replication: 2 })
    portHolder = createServer()
    await new Promise<void>((resolve) => portHolder.listen(0, '127.0.0.1', resolve))
    takenPort = (portHolder.address() as { port: number }).port
  })
  afterAll(async () => {
    portHolder.close()
    await testCluster.close({ failed: false })
  })

  const start = (args: Record<string, string>, command = 'server', ...flags: string[]) =>
    catenary([command, ...Object.entries(args).flatMap(([name, value]) => [`--${name}`, value]), ...flags])
  const serverArgs = (overrides: Record<string, string>) => ({
    id: 'n9',
    data: freshDirectory(),
    port: '0',
    'http-port': '0',
    coordinator: testCluster.cluster.coordinatorAddresses.join(','),
    ...overrides,
  })

  test('a port in use gives status 1, and one line that names it', async () => {
    const [free = 0, another = 0] = await findFreePorts(2)
    const coordinatorArgs = (peerAndClientPort: string) => ({
      id: 'coordinator-1',
      data: freshDirectory(),
      'http-port': '0',
      members: `coordinator-1=127.0.0.1:${peerAndClientPort}`,
    })
    const attempts = [
      () => start(serverArgs({ port: `${takenPort}` })),
      () => start(serverArgs({ 'http-port': `${takenPort}` })),
      () => start(coordinatorArgs(`${takenPort}:${free}`), 'coordinator'),
      () => start(coordinatorArgs(`${free}:${takenPort}`), 'coordinator'),
      () => start({ ...coordinatorArgs(`${free}:${another}`), 'http-port': `${takenPort}` }, 'coordinator'),
    ]
    for (const attempt of attempts) {
      const { status, stderr } = await attempt()
      expect(stderr).toMatch(new RegExp(`^catenary: port ${takenPort} of 127\\.0\\.0\\.1 is in use: .*\n$`))
      expect(status).toBe(1)
    }
    expect(await testCluster.cluster.isWhole(2)).toBe(true)
  })

  test('an address of another machine gives status 1, and one line that names it', async () => {
    const members = 'coordinator-1=192.0.2.1:1:2'
    const { status, stderr } = await start(
      { id: 'coordinator-1', data: freshDirectory(), members },
      'coordinator',
      '--insecure',
    )
    expect(stderr).toMatch(/^catenary: .*192\.0\.2\.1.*\n$/)
    expect(status).toBe(1)
  })

  test('a public address without authentication is a usage error', async () => {
    const { status, stderr } = await start(serverArgs({ host: '192.0.2.1' }))
    expect(stderr).toMatch(/^--host 192\.0\.2\.1: .*--secret-file FILE.*--insecure/)
    expect(status).toBe(2)
  })

  test('a process refuses a data directory that is not its own, with status 1 and one line', async () => {
    const { directory } = testCluster.cluster.options
    // n1 and the coordinator keep running. n2 is stopped, so that its directory is not locked.
    expect(await testCluster.cluster.process('n2').stop()).toBe(0)
    const otherClusterDirectory = copyWithOtherClusterId(join(directory, 'n2'))
    const foreign = directoryWithFile('thesis.txt', 'all but finished')
    const file = join(foreign, 'thesis.txt')
    const damaged = directoryWithFile('identity.json', '{"format":1,')

    const attempts: readonly (readonly [Record<string, string>, RegExp])[] = [
      [{ id: 'n1', data: join(directory, 'n1') }, /n1 is in use by process \d+ of .*\. Stop that process/],
      [{ id: 'n9', data: join(directory, 'n2') }, /n2 belongs to server "n2", not to server "n9"/],
      [
        { id: 'n2', data: otherClusterDirectory },
        /holds data of cluster "another one", but the coordinator serves cluster ".*keep this directory/,
      ],
      [{ data: join(directory, 'coordinator-1') }, /coordinator-1 is in use by process \d+/],
      [{ data: foreign }, /is not empty \(thesis\.txt\).*name another directory/],
      [{ data: file }, /thesis\.txt" cannot be used: .*Name a directory/],
      [{ data: join(file, 'below') }, /below" cannot be used: ENOTDIR.*Name a directory/],
      [{ data: '' }, /data directory "" cannot be used/],
      [{ data: damaged }, /identity\.json is damaged.*Keep the directory/],
    ]
    for (const [args, expectedError] of attempts) {
      const { status, stderr } = await start(serverArgs(args))
      expect(stderr).toMatch(expectedError)
      expect(stderr.trimEnd().split('\n')).toHaveLength(1)
      expect(status).toBe(1)
    }

    // A coordinator refuses the directory of a server, too.
    const asCoordinator = { id: 'coordinator-1', data: join(directory, 'n2'), members: UNUSED_MEMBER_LIST }
    const refusal = await start(asCoordinator, 'coordinator')
    expect(refusal.stderr).toMatch(/n2 belongs to server "n2", not to coordinator "coordinator-1"/)
    expect(refusal.status).toBe(1)

    // The refused processes have left n2's directory intact.
    testCluster.cluster.process('n2').start()
    await testCluster.cluster.untilWhole({ members: 2 })
  })
})
